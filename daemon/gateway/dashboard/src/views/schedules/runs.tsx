/** The runs of a schedule: those that it started, and more on request. */
import { path, send } from "../../api/http";
import type { BackfillAnswer, BackfillBody, ScheduleRunAnswer, ScheduleRunListAnswer } from "../../api/schema";
import { object } from "../../form/fields";
import { useGet } from "../../state/load";
import { route, search } from "../../state/route";
import { Action } from "../../ui/Action";
import { Await } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { dateTime, elapsed, plural } from "../../ui/format";
import { Card } from "../../ui/layout";
import { Pager, Table } from "../../ui/Table";
import { Ago, idLink } from "../../ui/values";

export function History({ name }: { name: string }) {
    const page = search({ limit: 25, cursor: route.value.query.cursor });
    const loaded = useGet<ScheduleRunListAnswer>(path`/schedules/${name}/runs` + page);
    return (
        <Card title="History" note="The last 500 runs, newest first.">
            <Await of={loaded}>
                {({ runs, next_cursor }) => (
                    <>
                        <Table
                            rows={runs}
                            id={({ id }) => id}
                            empty="It remembers no run."
                            columns={{
                                Run: ({ id, state }) => (state ? idLink(id) : <span class="id">{id}</span>),
                                State: ({ state }) => <Badge state={state ?? "removed"} />,
                                For: ({ scheduled_at }) => dateTime(scheduled_at),
                                Cause: ({ cause }) => cause,
                                Started: ({ started_at }) => <Ago time={started_at} />,
                                Took: ({ started_at, finished_at }) => finished_at && elapsed(started_at, finished_at),
                            }}
                        />
                        <Pager next={next_cursor} />
                    </>
                )}
            </Await>
        </Card>
    );
}

export function RunNow({ name }: { name: string }) {
    return (
        <Action
            label="Run now"
            needs="schedule.run"
            ask={{ title: `Run ${name} now?`, text: "It starts even if the last run is not over." }}
            run={async () => `Started ${(await send<ScheduleRunAnswer>("POST", path`/schedules/${name}/runs`)).id}.`}
        />
    );
}

const SPAN = object(
    {
        from: { type: "string", format: "date-time", title: "From" },
        to: { type: "string", format: "date-time", title: "To", description: "Now if empty." },
    },
    ["from"],
);

export function Backfill({ name }: { name: string }) {
    const run = async (span: BackfillBody) => {
        const { started, existing } = await send<BackfillAnswer>("POST", path`/schedules/${name}/backfill`, span);
        const others = existing.length ? ` ${plural(existing.length, "tick")} had one already.` : "";
        return `Started ${plural(started.length, "run")}.${others}`;
    };
    return (
        <Action
            label="Backfill"
            needs="schedule.backfill"
            ask={{
                title: `Backfill ${name}`,
                text: "This starts a run for each tick between the times that has none in the history: up to 100, all at once.",
                schema: SPAN,
            }}
            run={run}
        />
    );
}

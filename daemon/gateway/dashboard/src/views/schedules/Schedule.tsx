import { path, send } from "../../api/http";
import type { ScheduleAnswer } from "../../api/schema";
import { useGet } from "../../state/load";
import { go, href } from "../../state/route";
import { Action } from "../../ui/Action";
import { AwaitPage } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { count, duration } from "../../ui/format";
import { Json } from "../../ui/Json";
import { Card, Empty, Facts, Page } from "../../ui/layout";
import { Ago, idLink, moment } from "../../ui/values";
import { Backfill, History, RunNow } from "./runs";

export function Schedule({ id }: { id: string }) {
    const loaded = useGet<ScheduleAnswer>(path`/schedules/${id}`);
    return (
        <AwaitPage of={loaded} title={id} parent="Schedules">
            {(schedule) => (
                <Page
                    title={id}
                    parent="Schedules"
                    badge={<Badge state={schedule.paused ? "paused" : "active"} />}
                    actions={<Actions schedule={schedule} />}
                >
                    <div class="card">
                        <Facts
                            facts={{
                                Cron: <code>{schedule.cron}</code>,
                                "Time zone": schedule.timezone,
                                Overlap: schedule.overlap,
                                "Catches up for": duration(schedule.catch_up_ms),
                                "Last run": schedule.last_run_id && (
                                    <>
                                        {idLink(schedule.last_run_id)} <Ago time={schedule.last_run_at} />
                                    </>
                                ),
                                Runs: count(schedule.runs),
                                Queued: count(schedule.queued),
                                Skipped: count(schedule.skipped),
                                Missed: count(schedule.missed),
                            }}
                        />
                    </div>
                    <div class="columns">
                        <Card
                            title="Next runs"
                            note={schedule.paused ? "They start nothing while it is paused." : "In your time zone."}
                        >
                            {!schedule.next_runs.length && <Empty>There is none.</Empty>}
                            <ol class="lines">
                                {schedule.next_runs.map((time) => (
                                    <li key={time}>{moment(time)}</li>
                                ))}
                            </ol>
                        </Card>
                        <Card title={schedule.job ? "The job that it starts" : "The workflow that it starts"}>
                            <Json value={schedule.job ?? schedule.workflow} />
                        </Card>
                    </div>
                    <History name={id} />
                </Page>
            )}
        </AwaitPage>
    );
}

function Actions({ schedule: { name, paused } }: { schedule: ScheduleAnswer }) {
    const address = path`/schedules/${name}`;
    const remove = async () => {
        await send("DELETE", address);
        go(href(["schedules"]));
        return `Deleted ${name}.`;
    };
    return (
        <>
            <RunNow name={name} />
            <Backfill name={name} />
            <Action
                label={paused ? "Resume" : "Pause"}
                needs="schedule.pause"
                run={() =>
                    send("POST", `${address}/${paused ? "resume" : "pause"}`).then(
                        () => `${paused ? "Resumed" : "Paused"} ${name}.`,
                    )
                }
            />
            <Action
                label="Delete"
                needs="schedule.delete"
                look="danger"
                ask={{ title: `Delete ${name}?`, text: "What it has started goes on." }}
                run={remove}
            />
        </>
    );
}

import type { ScheduleListAnswer } from "../../api/schema";
import { useGet } from "../../state/load";
import { route, search } from "../../state/route";
import { Await } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { count } from "../../ui/format";
import { Page } from "../../ui/layout";
import { Pager, Table } from "../../ui/Table";
import { Ago, idLink, link } from "../../ui/values";

export function Schedules() {
    const loaded = useGet<ScheduleListAnswer>(`/schedules${search({ limit: 100, cursor: route.value.query.cursor })}`);
    return (
        <Page title="Schedules">
            <div class="card">
                <Await of={loaded}>
                    {(page) => (
                        <>
                            <Table
                                rows={page.schedules}
                                id={({ name }) => name}
                                numbers={["Runs", "Skipped", "Missed"]}
                                empty={
                                    <>
                                        There is no schedule. <code>bravo schedule put</code> makes one.
                                    </>
                                }
                                columns={{
                                    Schedule: ({ name }) => link("schedules", name),
                                    State: ({ paused }) => <Badge state={paused ? "paused" : "active"} />,
                                    When: ({ cron, timezone }) => (
                                        <>
                                            <code>{cron}</code> <span class="muted">{timezone}</span>
                                        </>
                                    ),
                                    Next: ({ next_run_at, paused }) => <Ago time={paused ? null : next_run_at} />,
                                    Last: (each) =>
                                        each.last_run_id && (
                                            <>
                                                {idLink(each.last_run_id)} <Ago time={each.last_run_at} />
                                            </>
                                        ),
                                    Runs: ({ runs }) => count(runs),
                                    Skipped: ({ skipped }) => count(skipped),
                                    Missed: ({ missed }) => count(missed),
                                }}
                            />
                            <Pager next={page.next_cursor} />
                        </>
                    )}
                </Await>
            </div>
        </Page>
    );
}

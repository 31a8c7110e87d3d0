import type { WorkerAnswer, WorkersAnswer } from "../api/schema";
import { useGet } from "../state/load";
import { route, search } from "../state/route";
import { Await } from "../ui/Await";
import { Badge } from "../ui/Badge";
import { Page } from "../ui/layout";
import { Pager, Table } from "../ui/Table";
import { Ago, link, Meter } from "../ui/values";

export function Workers() {
    const loaded = useGet<WorkersAnswer>(`/workers${search({ limit: 100, cursor: route.value.query.cursor })}`);
    return (
        <Page title="Workers" about="Those that were heard of in the last minute.">
            <div class="card">
                <Await of={loaded}>
                    {(page) => (
                        <>
                            <Table
                                rows={page.workers}
                                id={(worker) => `${worker.project_id ?? ""} ${worker.worker_id}`}
                                numbers={["Node"]}
                                empty={
                                    <>
                                        There is no worker. <code>bravo worker</code> starts one.
                                    </>
                                }
                                columns={{
                                    Worker: (worker) => worker.worker_id,
                                    State: (worker) => <State worker={worker} />,
                                    Type: (worker) => worker.agent_type,
                                    Queues: (worker) => (
                                        <span class="badges">
                                            {worker.queues.map((queue) => link("queues", queue))}
                                        </span>
                                    ),
                                    "In flight": (worker) => <Meter value={worker.in_flight} max={worker.capacity} />,
                                    Labels: (worker) =>
                                        Object.entries(worker.labels)
                                            .map((pair) => pair.join("="))
                                            .join(", "),
                                    Node: (worker) => worker.node,
                                    "Last heard": (worker) => <Ago time={worker.last_heartbeat} />,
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

function State({ worker: { breaker, set_aside_until, in_flight } }: { worker: WorkerAnswer }) {
    if (set_aside_until)
        return (
            <>
                <Badge state="set aside" tone="bad" /> back <Ago time={set_aside_until} />
            </>
        );
    if (breaker !== "closed") return <Badge state={`breaker ${breaker.replace("_", " ")}`} tone="bad" />;
    return in_flight ? <Badge state="working" tone="busy" /> : <Badge state="idle" />;
}

import { may } from "../../api/session";
import type { WorkersAnswer, WorkflowListAnswer } from "../../api/schema";
import { SELDOM_MS, useGet } from "../../state/load";
import { href } from "../../state/route";
import { useShared } from "../../state/shared";
import { Await } from "../../ui/Await";
import { count } from "../../ui/format";
import { Card, Page, Stat } from "../../ui/layout";
import { Load } from "../queues/Load";
import { QueueStats } from "../queues/parts";
import { WorkflowTable } from "../workflows/Workflows";
import { Attention } from "./Attention";

export function Overview() {
    const { queues, cluster } = useShared();
    const workers = useGet<WorkersAnswer>(may("worker.list") ? "/workers?limit=1000" : undefined, 0, SELDOM_MS).data;
    const workflows = useGet<WorkflowListAnswer>("/workflows?limit=8", 0, SELDOM_MS);
    const nodes = cluster.data?.nodes;
    return (
        <Page title="Overview" about={queues.data?.next_cursor && "The counts are those of the first 1,000 queues."}>
            <Await of={queues}>
                {(page) => (
                    <div class="stats">
                        <QueueStats queues={page.queues} to={(state) => href(["jobs"], { state })} />
                        {workers && (
                            <Stat
                                label="Workers"
                                value={count(workers.workers.length) + (workers.next_cursor ? "+" : "")}
                                to={href(["workers"])}
                            />
                        )}
                        {nodes && (
                            <Stat
                                label="Nodes up"
                                value={`${nodes.filter((node) => node.state === "up").length} of ${nodes.length}`}
                                to={href(["cluster"])}
                            />
                        )}
                    </div>
                )}
            </Await>
            <Attention workers={workers} />
            <Load />
            <Card title="Latest workflows" actions={<a href={href(["workflows"])}>All workflows</a>}>
                <Await of={workflows}>{(page) => <WorkflowTable page={page} />}</Await>
            </Card>
        </Page>
    );
}

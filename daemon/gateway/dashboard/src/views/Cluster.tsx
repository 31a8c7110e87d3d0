import { send } from "../api/http";
import type { ClusterStateAnswer, Member, PartitionAnswer } from "../api/schema";
import { object } from "../form/fields";
import { useShared } from "../state/shared";
import { Action } from "../ui/Action";
import { Await } from "../ui/Await";
import { Badge } from "../ui/Badge";
import { count } from "../ui/format";
import { Card, Notice, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Meter } from "../ui/values";
import { LAG_MAX } from "./overview/concerns";

export function Cluster() {
    return (
        <Page title="Cluster" about="As the node that serves this page knows it.">
            <Await of={useShared().cluster}>{(cluster) => <Shown cluster={cluster} />}</Await>
        </Page>
    );
}

function Shown({ cluster: { nodes, meta, partitions, paused } }: { cluster: ClusterStateAnswer }) {
    const groups = meta ? [meta, ...partitions] : partitions;
    const resume = (
        <Action
            label="Resume"
            needs="cluster.resume"
            ask={{ title: "Resume the cluster?", text: "The restored jobs begin to run." }}
            run={() => send("POST", "/cluster/resume").then(() => "Resumed the cluster.")}
        />
    );
    return (
        <>
            {paused && (
                <Notice tone="warn" actions={resume}>
                    The cluster is paused since it was restored.
                </Notice>
            )}
            <Card title="Nodes">
                <Table
                    rows={nodes}
                    id={({ id }) => id}
                    empty="No node is known."
                    columns={{
                        Node: ({ id }) => `Node ${id}`,
                        State: ({ state }) => <Badge state={state} />,
                        Role: ({ role }) => role,
                        Leads: ({ id }) => (
                            <Meter value={groups.filter(({ leader }) => leader === id).length} max={groups.length} />
                        ),
                        Public: (node) => <code>{node.public}</code>,
                        Peer: ({ peer }) => <code>{peer}</code>,
                        Version: ({ version }) => version,
                    }}
                />
            </Card>
            <Card
                title="Partitions"
                note="Lag counts entries of the log. That of a node that is down is known only to the leader."
            >
                <Table
                    rows={groups}
                    id={({ id }) => id}
                    empty="No partition is known."
                    numbers={["Term", "Applied", "Largest lag"]}
                    columns={{
                        Partition: ({ id }) => (id === "meta" ? "meta" : `Partition ${id}`),
                        Leader: ({ leader }) => (leader == null ? <Badge state="none" tone="bad" /> : `Node ${leader}`),
                        Replicas: ({ members }) => (
                            <span class="badges">
                                {members.map((member) => (
                                    <Replica key={member.node} member={member} />
                                ))}
                            </span>
                        ),
                        Term: ({ term }) => count(term),
                        Applied: ({ last_applied }) => count(last_applied),
                        "Largest lag": ({ members }) => {
                            const lags = members.flatMap(({ lag }) => lag ?? []);
                            return lags.length ? count(Math.max(...lags)) : "–";
                        },
                        Actions: (group) => <Transfer group={group} />,
                    }}
                />
            </Card>
        </>
    );
}

function Replica({ member: { node, role, lag } }: { member: Member }) {
    return (
        <Badge state={`${node} ${role}`} tone={(lag ?? 0) > LAG_MAX ? "warn" : role === "leader" ? "busy" : "idle"} />
    );
}

function Transfer({ group: { id, members } }: { group: PartitionAnswer }) {
    const followers = members.filter(({ role }) => role === "follower").map(({ node }) => node);
    if (!followers.length) return null;
    return (
        <Action<{ to: number }>
            label="Transfer"
            needs="cluster.transfer"
            ask={{
                title: `Transfer the lead of partition ${id}`,
                schema: object({ to: { title: "To node", enum: followers } }, ["to"]),
            }}
            run={({ to }) =>
                send("POST", "/cluster/transfer", { partition: id, to }).then(() => `Node ${to} leads partition ${id}.`)
            }
        />
    );
}

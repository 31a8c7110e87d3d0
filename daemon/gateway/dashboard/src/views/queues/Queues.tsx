import type { QueueAnswer, QueueListAnswer } from "../../api/schema";
import { useGet } from "../../state/load";
import { href, route, search } from "../../state/route";
import { rates, samples } from "../../state/samples";
import { useShared } from "../../state/shared";
import { useStore } from "../../state/store";
import { Await } from "../../ui/Await";
import { Filters } from "../../ui/filters";
import { compact, count, duration } from "../../ui/format";
import { Page } from "../../ui/layout";
import { Pager, Table } from "../../ui/Table";
import { link } from "../../ui/values";
import { Enqueue } from "../jobs/actions";
import { COUNTED, QueueState } from "./parts";

export function Queues() {
    const { cursor, name = "" } = route.value.query;
    const first = useShared().queues;
    const later = useGet<QueueListAnswer>(cursor && `/queues${search({ limit: 1000, cursor })}`);
    const recent = useStore(samples).slice(-4);
    const counts = Object.entries(COUNTED).map(([label, state]) => {
        const show = (queue: QueueAnswer) =>
            queue[state] ? (
                <a class={state === "dead" ? "error" : undefined} href={href(["queues", queue.name], { state })}>
                    {count(queue[state])}
                </a>
            ) : (
                <span class="muted zero">0</span>
            );
        return [label, show] as const;
    });
    const rate = (queue: QueueAnswer) => {
        const last = cursor ? undefined : rates(recent, "succeeded", queue.name).at(-1);
        return last && compact(last[1]);
    };
    return (
        <Page title="Queues" actions={<Enqueue />}>
            <div class="card">
                <Filters filters={[{ name: "name", label: "Name contains" }]} />
                <Await of={cursor ? later : first}>
                    {(page) => (
                        <>
                            <Table
                                rows={page.queues.filter((queue) => queue.name.includes(name))}
                                id={(queue) => queue.name}
                                empty={
                                    name
                                        ? "No queue has such a name."
                                        : "There is no queue yet. One exists from its first job on."
                                }
                                numbers={[...Object.keys(COUNTED), "Done a second", "Longest wait"]}
                                columns={{
                                    Queue: (queue) => link("queues", queue.name),
                                    State: (queue) => <QueueState queue={queue} />,
                                    ...Object.fromEntries(counts),
                                    "Done a second": rate,
                                    "Longest wait": ({ oldest_ready_ms: ms }) => (ms == null ? null : duration(ms)),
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

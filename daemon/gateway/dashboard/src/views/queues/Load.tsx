import type { QueueAnswer } from "../../api/schema";
import { may } from "../../api/session";
import { Chart } from "../../figures/Chart";
import { route } from "../../state/route";
import { levels, rates, samples } from "../../state/samples";
import { useShared } from "../../state/shared";
import { useStore } from "../../state/store";
import { Await } from "../../ui/Await";
import { Tabs } from "../../ui/filters";
import { duration } from "../../ui/format";
import { Card, Empty } from "../../ui/layout";
import { perSecond, useHistories } from "../scaling/history";

const HOURS = ["1", "6", "24"];
/** Each type's history is a call of up to 100 KB. */
const TYPES_MAX = 20;

/** The charts of one queue, or of all. */
export function Load({ queue }: { queue?: QueueAnswer }) {
    const all = useShared().queues.data?.queues ?? [];
    const hours = HOURS.find((each) => each === route.value.query.hours);
    const busiest = (queue ? [queue] : all).toSorted((a, b) => b.arrived_total - a.arrived_total);
    const types = [...new Set(busiest.map((each) => each.agent_type ?? each.name))];
    const whose = queue
        ? `the type ${types.join()}`
        : types.length > TYPES_MAX
          ? `the ${TYPES_MAX} busiest types of agents`
          : "all types of agents";
    const note = hours ? `What autoscaling remembers of ${whose}.` : "Sampled while this page is open.";
    const tabs = may("read-all") && (
        <Tabs name="hours" options={[["", "Live"], ...HOURS.map((each): [string, string] => [each, `${each} h`])]} />
    );
    return (
        <Card title="Load" note={note} actions={tabs}>
            {hours ? (
                <Remembered types={types.slice(0, TYPES_MAX).sort()} hours={Number(hours)} />
            ) : (
                <Sampled queue={queue?.name} />
            )}
        </Card>
    );
}

function Sampled({ queue }: { queue?: string }) {
    const all = useStore(samples);
    if (all.length && queue && !all.at(-1)?.queues.has(queue))
        return <Empty>This queue has not been sampled; the first 1,000 by name are.</Empty>;
    return (
        <div class="charts">
            <Chart
                series={[
                    { name: "Arrived/s", tone: "busy", points: rates(all, "arrived", queue) },
                    { name: "Done/s", tone: "good", points: rates(all, "succeeded", queue), isDashed: true },
                ]}
            />
            <Chart
                series={[
                    { name: "Ready", tone: "warn", points: levels(all, "ready", queue) },
                    { name: "In flight", tone: "busy", points: levels(all, "leased", queue), isDashed: true },
                ]}
            />
            <Chart
                series={[{ name: "Longest wait", tone: "idle", points: levels(all, "waitMs", queue) }]}
                format={duration}
            />
            <Chart series={[{ name: "Dead", tone: "bad", points: levels(all, "dead", queue) }]} />
        </div>
    );
}

function Remembered({ types, hours }: { types: string[]; hours: number }) {
    const spanMs = hours * 3_600_000;
    return (
        <Await of={useHistories(types)}>
            {(histories) => (
                <Chart
                    height={220}
                    series={[
                        { name: "Arrived/s", tone: "busy", points: perSecond(histories, "arrivals", spanMs) },
                        {
                            name: "Done/s",
                            tone: "good",
                            points: perSecond(histories, "completed", spanMs),
                            isDashed: true,
                        },
                    ]}
                />
            )}
        </Await>
    );
}

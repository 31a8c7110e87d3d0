import type { LoadAnswer, LoadPoint } from "../../api/schema";
import { Chart, type Point } from "../../figures/Chart";
import { SELDOM_MS, useGet } from "../../state/load";
import { route, search } from "../../state/route";
import { Await } from "../../ui/Await";
import { Tabs } from "../../ui/filters";
import { duration } from "../../ui/format";
import { Card, Empty } from "../../ui/layout";

const HOURS = ["1", "3", "24"];
/** A node takes a sample every five seconds. */
const EVERY_MS = 4_000;

/** The charts of one queue, or of all. */
export function Load({ queue }: { queue?: string }) {
    const hours = HOURS.find((each) => each === route.value.query.hours);
    const address = `/load${search({ queue, span_ms: hours && Number(hours) * 3_600_000 })}`;
    const loaded = useGet<LoadAnswer>(address, EVERY_MS, SELDOM_MS);
    return (
        <Card
            title="Load"
            note={loaded.data && `In steps of ${duration(loaded.data.step_ms)}, as this node saw it since it started.`}
            actions={
                <Tabs
                    name="hours"
                    options={[["", "15 min"], ...HOURS.map((each): [string, string] => [each, `${each} h`])]}
                />
            }
        >
            <Await of={loaded}>
                {({ points }) => (points.length ? <Charts points={points} /> : <Empty>There is no sample yet.</Empty>)}
            </Await>
        </Card>
    );
}

function Charts({ points }: { points: LoadPoint[] }) {
    const levels = (field: Exclude<keyof LoadPoint, "at">) =>
        points.flatMap((point): Point[] => (point[field] == null ? [] : [[Date.parse(point.at), point[field]]]));
    const rates = (field: "arrived" | "succeeded" | "failed", perMs = 1_000) =>
        points.map((point): Point => [Date.parse(point.at), (point[field] * perMs) / point.observed_ms]);
    return (
        <div class="charts">
            <Chart
                series={[
                    { name: "Arrived/s", tone: "busy", points: rates("arrived") },
                    { name: "Done/s", tone: "good", points: rates("succeeded"), isDashed: true },
                ]}
            />
            <Chart series={[{ name: "Ready", tone: "warn", points: levels("ready") }]} />
            <Chart series={[{ name: "In flight", tone: "busy", points: levels("leased") }]} />
            <Chart
                series={[
                    { name: "Failed/min", tone: "bad", points: rates("failed", 60_000) },
                    { name: "Dead", tone: "idle", points: levels("dead"), isDashed: true },
                ]}
            />
            <Chart series={[{ name: "Longest wait", tone: "warn", points: levels("wait_ms") }]} format={duration} />
            <Chart series={[{ name: "Mean work time", tone: "busy", points: levels("work_ms") }]} format={duration} />
        </div>
    );
}

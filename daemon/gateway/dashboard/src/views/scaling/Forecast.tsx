import { path } from "../../api/http";
import type { PastForecastListAnswer, ScalingAnswer, ScalingEventAnswer } from "../../api/schema";
import { may } from "../../api/session";
import { Chart, type Point } from "../../figures/Chart";
import { SELDOM_MS, useGet } from "../../state/load";
import { duration } from "../../ui/format";
import { Card, Empty } from "../../ui/layout";
import { ahead } from "./ahead";
import { perSecond, useHistory } from "./history";

const PAST_MS = 3_600_000;

interface Props {
    pool: ScalingAnswer;
    hasJobs: boolean;
    events: ScalingEventAnswer[];
}

/** What came against the band that was forecast for it, and how the band goes on. */
export function Forecast({ pool: { agent_type, forecast, current, at }, hasJobs, events }: Props) {
    const history = useHistory(hasJobs && current != null ? agent_type : undefined);
    const address = hasJobs && may("scaling.list_forecasts") ? path`/scaling/${agent_type}/forecasts` : undefined;
    const earlier = useGet<PastForecastListAnswer>(address, SELDOM_MS).data?.forecasts ?? [];
    // Jobs a second times the seconds that each takes is the number of agents that they keep busy.
    const seconds = (history?.service_ms ?? 0) / 1_000;
    const came = history && seconds ? perSecond(history, PAST_MS).map(([at, rate]): Point => [at, rate * seconds]) : [];
    const [now, next] = [Date.parse(at), Date.parse(forecast.points[0]?.at ?? at)];
    const band = (field: "p50" | "p90") => [
        ...earlier
            .map((point): Point => [Date.parse(point.at), point[field]])
            .filter(([at]) => at > now - PAST_MS && at < next)
            .sort(([a], [b]) => a - b),
        ...ahead(forecast.points, field, events),
    ];
    return (
        <Card
            title="Load and forecast"
            note={`In agents' worth of jobs: the last hour with what was forecast for it, and the next ${duration(forecast.horizon_ms)}.`}
        >
            {came.length + forecast.points.length ? (
                <Chart
                    height={260}
                    now={now}
                    periods={events.map(({ name, factor, from, until }) => ({
                        name: `${name}, ${factor} ×`,
                        from: Date.parse(from),
                        to: Date.parse(until),
                    }))}
                    series={[
                        { name: "Arrived", tone: "idle", points: came },
                        { name: "Median", tone: "busy", points: band("p50"), isDashed: true },
                        { name: "90th percentile", tone: "busy", points: band("p90"), floor: band("p50") },
                        {
                            name: "Agents needed",
                            tone: "good",
                            points: ahead(forecast.points, "agents", events),
                            isDashed: true,
                        },
                    ]}
                />
            ) : (
                <Empty>There is no forecast yet.</Empty>
            )}
        </Card>
    );
}

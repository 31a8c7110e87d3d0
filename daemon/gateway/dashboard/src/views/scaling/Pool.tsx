import { path, send } from "../../api/http";
import type { ForecastPointAnswer, ScalingAnswer, ScalingEventAnswer, ScalingEventListAnswer } from "../../api/schema";
import { Chart, type Point } from "../../figures/Chart";
import { object } from "../../form/fields";
import { useGet } from "../../state/load";
import { Action } from "../../ui/Action";
import { AwaitPage } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { duration, sentence } from "../../ui/format";
import { Card, Empty, Facts, Notice, Page } from "../../ui/layout";
import { Decisions } from "./Decisions";
import { Events } from "./Events";
import { perSecond, useHistory } from "./history";

const PAST_MS = 3_600_000;
/** The pool of the nodes themselves has no jobs, and so no history. */
const NODES = "bravod";

export function Pool({ id }: { id: string }) {
    const loaded = useGet<ScalingAnswer>(path`/scaling/${id}`);
    const events = useGet<ScalingEventListAnswer>(id === NODES ? undefined : path`/scaling/${id}/events`);
    return (
        <AwaitPage of={loaded} title={id} parent="Scaling">
            {(pool) => (
                <Page
                    title={id}
                    parent="Scaling"
                    badge={<Badge state={pool.mode} tone={pool.mode === "act" ? "busy" : "idle"} />}
                    actions={id !== NODES && <Policy pool={pool} />}
                >
                    <Notice tone="busy">{sentence(pool.why)}</Notice>
                    <div class="card">
                        <Facts
                            facts={{
                                Present: pool.current ?? "–",
                                Needed: pool.recommended ?? "–",
                                Bounds: `${pool.min} to ${pool.max}`,
                                Policy: pool.is_set ? pool.policy : `${pool.policy} (the default)`,
                                "95 % start within":
                                    pool.objective.start_delay_p95_ms != null &&
                                    duration(pool.objective.start_delay_p95_ms),
                            }}
                        />
                    </div>
                    <Forecast pool={pool} events={events.data?.events ?? []} />
                    {id !== NODES && <Events type={id} loaded={events} />}
                    <Decisions pool={pool} />
                </Page>
            )}
        </AwaitPage>
    );
}

function Forecast({
    pool: { agent_type, forecast, current },
    events,
}: {
    pool: ScalingAnswer;
    events: ScalingEventAnswer[];
}) {
    const history = useHistory(agent_type === NODES || current == null ? undefined : agent_type);
    // Jobs a second times the seconds that each takes is the number of agents that they keep busy.
    const seconds = (history?.service_ms ?? 0) / 1_000;
    const came = history && seconds ? perSecond(history, PAST_MS).map(([at, rate]): Point => [at, rate * seconds]) : [];
    const ahead = (field: Exclude<keyof ForecastPointAnswer, "at" | "factor">) =>
        forecast.points.map((point): Point => [Date.parse(point.at), point[field]]);
    return (
        <Card
            title="Load and forecast"
            note={`In agents' worth of jobs: the last hour, and the next ${duration(forecast.horizon_ms)}.`}
        >
            {came.length + forecast.points.length ? (
                <Chart
                    height={260}
                    periods={events.map(({ name, factor, from, until }) => ({
                        name: `${name}, ${factor} ×`,
                        from: Date.parse(from),
                        to: Date.parse(until),
                    }))}
                    series={[
                        { name: "Arrived", tone: "idle", points: came },
                        { name: "Median", tone: "busy", points: ahead("p50"), isDashed: true },
                        { name: "90th percentile", tone: "busy", points: ahead("p90"), floor: ahead("p50") },
                        { name: "Agents needed", tone: "good", points: ahead("agents"), isDashed: true },
                    ]}
                />
            ) : (
                <Empty>There is no forecast yet.</Empty>
            )}
        </Card>
    );
}

const POLICY = object(
    {
        mode: { title: "Mode", enum: ["off", "advise", "act"], description: "With act, nodes start and stop agents." },
        policy: { title: "Policy", enum: ["predictive", "reactive", "threshold"] },
        min: { type: "integer", title: "At least", minimum: 0 },
        max: { type: "integer", title: "At most", minimum: 0 },
        objective: object({ start_delay_p95_ms: { type: "integer", title: "95 % start within, in ms" } }),
    },
    ["mode", "policy", "min", "max"],
);

function Policy({ pool }: { pool: ScalingAnswer }) {
    const { agent_type, behaviour } = pool;
    return (
        <Action<object>
            label="Set policy"
            needs="scaling.put"
            ask={{ title: `The policy of ${agent_type}`, schema: POLICY, initial: pool }}
            run={(value) =>
                send("PUT", path`/scaling/${agent_type}`, { behaviour, ...value }).then(
                    () => `Set the policy of ${agent_type}.`,
                )
            }
        />
    );
}

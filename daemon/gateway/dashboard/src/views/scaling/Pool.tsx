import { get, path, send } from "../../api/http";
import type { ForecastPointAnswer, ScalingAnswer } from "../../api/schema";
import { Chart } from "../../figures/Chart";
import { object } from "../../form/fields";
import { useLoad } from "../../state/load";
import type { Point } from "../../state/samples";
import { Action } from "../../ui/Action";
import { AwaitPage } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { duration, sentence } from "../../ui/format";
import { Card, Empty, Facts, Notice, Page } from "../../ui/layout";
import { Table } from "../../ui/Table";
import { Ago } from "../../ui/values";
import { decisionsOf, noteDecision } from "./decisions";
import { perSecond, useHistories } from "./history";

const PAST_MS = 3_600_000;
/** The pool of the nodes themselves has no jobs, and so no history. */
const NODES = "bravod";

export function Pool({ id }: { id: string }) {
    const loaded = useLoad(id, async () => {
        const pool = await get<ScalingAnswer>(path`/scaling/${id}`);
        noteDecision(pool);
        return pool;
    });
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
                    <Forecast pool={pool} />
                    <Card title="Decisions" note="Those that were seen while a view of scaling was open.">
                        <Table
                            rows={decisionsOf(id)}
                            id={({ at }) => at}
                            empty="There has been none."
                            numbers={["Present", "Needed"]}
                            columns={{
                                When: ({ at }) => <Ago time={at} />,
                                Present: ({ current }) => current,
                                Needed: ({ recommended }) => recommended,
                                Why: ({ why }) => sentence(why),
                            }}
                        />
                    </Card>
                </Page>
            )}
        </AwaitPage>
    );
}

function Forecast({ pool: { agent_type, forecast, current } }: { pool: ScalingAnswer }) {
    const histories = useHistories(agent_type === NODES || current == null ? [] : [agent_type]).data ?? [];
    // Jobs a second times the seconds that each takes is the number of agents that they keep busy.
    const seconds = (histories[0]?.service_ms ?? 0) / 1_000;
    const came = seconds
        ? perSecond(histories, "arrivals", PAST_MS).map(([at, rate]): Point => [at, rate * seconds])
        : [];
    const ahead = (field: Exclude<keyof ForecastPointAnswer, "at">) =>
        forecast.points.map((point): Point => [Date.parse(point.at), point[field]]);
    return (
        <Card
            title="Load and forecast"
            note={`In agents' worth of jobs: the last hour, and the next ${duration(forecast.horizon_ms)}.`}
        >
            {came.length + forecast.points.length ? (
                <Chart
                    height={260}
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
            needs="admin-all"
            ask={{ title: `The policy of ${agent_type}`, schema: POLICY, initial: pool }}
            run={(value) =>
                send("PUT", path`/scaling/${agent_type}`, { behaviour, ...value }).then(
                    () => `Set the policy of ${agent_type}.`,
                )
            }
        />
    );
}

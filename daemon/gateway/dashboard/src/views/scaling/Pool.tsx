import { path, send } from "../../api/http";
import type { ScalingAnswer, ScalingEventListAnswer } from "../../api/schema";
import { object } from "../../form/fields";
import { useGet } from "../../state/load";
import { Action } from "../../ui/Action";
import { AwaitPage } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { duration, sentence } from "../../ui/format";
import { Facts, Notice, Page } from "../../ui/layout";
import { Decisions } from "./Decisions";
import { Events } from "./Events";
import { Forecast } from "./Forecast";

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
                    <Forecast pool={pool} hasJobs={id !== NODES} events={events.data?.events ?? []} />
                    {id !== NODES && <Events type={id} loaded={events} />}
                    <Decisions pool={pool} />
                </Page>
            )}
        </AwaitPage>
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

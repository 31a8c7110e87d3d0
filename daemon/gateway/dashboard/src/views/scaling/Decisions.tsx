import { useState } from "preact/hooks";
import { path } from "../../api/http";
import type { DecisionListAnswer, ScalingAnswer } from "../../api/schema";
import { Chart, type Point } from "../../figures/Chart";
import { useGet } from "../../state/load";
import { Await } from "../../ui/Await";
import { sentence } from "../../ui/format";
import { Card } from "../../ui/layout";
import { Table } from "../../ui/Table";
import { Ago } from "../../ui/values";

const SHOWN_MAX = 10;

/** The pool's size over time, and the reason of each change. */
export function Decisions({ pool }: { pool: ScalingAnswer }) {
    const loaded = useGet<DecisionListAnswer>(path`/scaling/${pool.agent_type}/decisions`);
    const [isWhole, setWhole] = useState(false);
    const all = loaded.data?.decisions ?? [];
    // A size holds until the next change.
    const steps = (field: "current" | "recommended") =>
        all
            .flatMap((decision, newer): Point[] => {
                const [from, until] = [Date.parse(decision.at), Date.parse(all[newer - 1]?.at ?? pool.at)];
                return [
                    [Math.max(from, until), decision[field]],
                    [from, decision[field]],
                ];
            })
            .reverse();
    const more = all.length > SHOWN_MAX && (
        <button onClick={() => setWhole(!isWhole)}>{isWhole ? "Show fewer" : `Show all ${all.length}`}</button>
    );
    return (
        <Card title="Decisions" note="As this node saw them since it started." actions={more}>
            {all.length > 0 && (
                <Chart
                    series={[
                        { name: "Present", tone: "busy", points: steps("current") },
                        { name: "Needed", tone: "good", points: steps("recommended"), isDashed: true },
                    ]}
                />
            )}
            <Await of={loaded}>
                {({ decisions }) => (
                    <Table
                        rows={decisions.slice(0, isWhole ? undefined : SHOWN_MAX)}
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
                )}
            </Await>
        </Card>
    );
}

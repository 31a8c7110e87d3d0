import type { ServerEvent } from "../../api/events";
import { path } from "../../api/http";
import { parseJson } from "../../api/json";
import type { EmittedAnswer } from "../../api/schema";
import { useStream } from "../../state/stream";
import { Card } from "../../ui/layout";

const STEPS_MAX = 20;
const CHARACTERS_MAX = 50_000;

interface Output {
    steps: Map<string, string>;
    isPartial: boolean;
}

/** Texts are joined, since they are most often the tokens of a model; any other value gets a line. */
function fold(output: Output, { name, data }: ServerEvent): Output {
    if (name === "missed") return { ...output, isPartial: true };
    if (name !== "data" && name !== "reset") return output;
    const { step, data: value } = parseJson(data) as EmittedAnswer;
    const more = typeof value === "string" ? value : `${JSON.stringify(value ?? null)}\n`;
    const text = name === "reset" ? "" : (output.steps.get(step) ?? "") + more;
    const steps = [...new Map(output.steps).set(step, text.slice(-CHARACTERS_MAX))];
    const isPartial = output.isPartial || text.length > CHARACTERS_MAX || steps.length > STEPS_MAX;
    return { steps: new Map(steps.slice(-STEPS_MAX)), isPartial };
}

/** What a run's steps emit, as it comes. */
export function Stream({ id }: { id: string }) {
    const { steps, isPartial } = useStream<Output>(
        path`/jobs/${id}/stream`,
        { steps: new Map(), isPartial: false },
        fold,
    );
    if (!steps.size) return null;
    return (
        <Card title="Stream" note={isPartial && "Earlier output is left out."}>
            {[...steps].map(([step, text]) => (
                <div key={step}>
                    <h3>{step}</h3>
                    <pre tabIndex={0}>{text}</pre>
                </div>
            ))}
        </Card>
    );
}

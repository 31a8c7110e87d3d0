import { Icon } from "./Icon";

/** A colour, and with it an icon for those who cannot tell colours apart. */
export type Tone = "good" | "bad" | "warn" | "busy" | "idle";

const STATES: [Tone, string[]][] = [
    ["good", ["succeeded", "up", "open", "active", "ok", "done"]],
    ["bad", ["dead", "failed", "down", "disabled"]],
    ["warn", ["blocked", "paused", "draining", "ready", "compensated", "unknown", "timed out"]],
    ["busy", ["leased", "running"]],
];

export function toneOf(state: string): Tone {
    return STATES.find(([, states]) => states.includes(state))?.[0] ?? "idle";
}

export function Badge({ state, tone = toneOf(state) }: { state: string; tone?: Tone }) {
    return (
        <span class={`badge ${tone}`}>
            <Icon name={tone} />
            {state}
        </span>
    );
}

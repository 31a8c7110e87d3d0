import type { ComponentChildren as Children } from "preact";
import type { Tone } from "../ui/Badge";
import { duration } from "../ui/format";

export interface Span {
    /** Needed where rows have controls and change their places. */
    id?: string;
    label: Children;
    from: number;
    /** Absent while it goes on. */
    to?: number;
    tone: Tone;
    state?: string;
    /** A line below the bar, such as an error. */
    detail?: Children;
}

/** Bars on one axis of time. */
export function Timeline({ spans }: { spans: Span[] }) {
    const now = Date.now();
    const start = Math.min(...spans.map(({ from }) => from));
    const whole = Math.max(1, ...spans.map(({ to = now }) => to - start));
    const share = (ms: number) => `${(100 * Math.max(0, ms)) / whole}%`;
    return (
        <ol class="timeline">
            {spans.map(({ id, label, from, to = now, tone, state, detail }, index) => (
                <li key={id ?? index} class={tone}>
                    <span>{label}</span>
                    <span class="track" title={`From ${duration(from - start)} after the start`}>
                        <span style={{ left: `min(${share(from - start)}, 100% - 4px)`, width: share(to - from) }} />
                    </span>
                    <span class="muted">
                        {state && `${state} · `}
                        {duration(to - from)}
                    </span>
                    {detail && <div class="detail">{detail}</div>}
                </li>
            ))}
            <li class="axis" aria-hidden="true">
                <span>
                    {[0, whole / 2, whole].map((ms) => (
                        <span key={ms}>{ms ? `+${duration(ms)}` : new Date(start).toLocaleTimeString()}</span>
                    ))}
                </span>
            </li>
        </ol>
    );
}

/** Single values: times, links, progress. */
import { href, pathOfId } from "../state/route";
import type { Tone } from "./Badge";
import { count, dateTime, relative } from "./format";

export function Ago({ time }: { time: string | null | undefined }) {
    return time ? (
        <time dateTime={time} title={dateTime(time)}>
            {relative(time)}
        </time>
    ) : (
        <>–</>
    );
}

/** A time in full, for where one thing is shown. */
export function moment(time: string | null | undefined) {
    return (
        time && (
            <time dateTime={time}>
                {dateTime(time)} <span class="muted">({relative(time)})</span>
            </time>
        )
    );
}

/** The id of a job or a workflow, which leads to it. */
export function idLink(id: string | null | undefined) {
    return (
        id && (
            <a class="id" href={href(pathOfId(id) ?? ["jobs", id])}>
                {id}
            </a>
        )
    );
}

export function link(view: string, name: string | null | undefined) {
    return name && <a href={href([view, name])}>{name}</a>;
}

export function Meter({ value, max, tone = "busy" }: { value: number; max: number; tone?: Tone }) {
    return (
        <span class={`meter ${tone}`}>
            <span>
                <span style={{ width: `${Math.min(100, (100 * value) / Math.max(1, max))}%` }} />
            </span>
            {count(value)} of {count(max)}
        </span>
    );
}

const LINE_CHARACTERS_MAX = 160;

/** An error within a list. One that is longer than a line, such as a stack trace, unfolds. */
export function ErrorLine({ text }: { text: string }) {
    const line = text.split("\n", 1).join("").slice(0, LINE_CHARACTERS_MAX);
    if (line === text) return <div class="error">{text}</div>;
    return (
        <details>
            <summary class="error">{line} …</summary>
            <pre tabIndex={0}>{text}</pre>
        </details>
    );
}

import { useMemo, useState } from "preact/hooks";
import { prettyJson } from "../api/json";
import { toast } from "./Action";
import { count } from "./format";
import { Icon } from "./Icon";

/** More is shown on request and without colours, since a payload of 1 MiB would be some 100,000 elements. */
const CHARACTERS_MAX = 20_000;
const TOKEN = /("(?:[^"\\]|\\.)*":?)/;

export function Json({ value }: { value: unknown }) {
    const text = useMemo(() => prettyJson(value), [value]);
    const [isWhole, setWhole] = useState(false);
    const isLong = text.length > CHARACTERS_MAX;
    const coloured = (part: string, index: number) =>
        index % 2 ? <span class={part.endsWith(":") ? "json-key" : "json-text"}>{part}</span> : part;
    return (
        <div class="json">
            <Copy text={text} />
            <pre tabIndex={0}>
                {isLong ? text.slice(0, isWhole ? undefined : CHARACTERS_MAX) : text.split(TOKEN).map(coloured)}
            </pre>
            {isLong && !isWhole && (
                <button onClick={() => setWhole(true)}>Show all {count(text.length)} characters</button>
            )}
        </div>
    );
}

/** Browsers have a clipboard only for pages that come over TLS or from this machine. */
function Copy({ text }: { text: string }) {
    if (!isSecureContext) return null;
    const copy = () =>
        void navigator.clipboard.writeText(text).then(
            () => toast.set({ text: "Copied." }),
            () => toast.set({ text: "The browser did not let it be copied.", isError: true }),
        );
    return (
        <button type="button" class="plain" aria-label="Copy" title="Copy" onClick={copy}>
            <Icon name="copy" />
        </button>
    );
}

/** A value within a table: short ones as they are, others folded. */
export function BriefJson({ value }: { value: unknown }) {
    const [isOpen, setOpen] = useState(false);
    if (value === undefined) return <>–</>;
    const text = JSON.stringify(value);
    if (text.length <= 80) return <code>{text}</code>;
    return (
        <details onToggle={(event) => setOpen(event.currentTarget.open)}>
            <summary>{count(text.length)} characters</summary>
            {isOpen && <Json value={value} />}
        </details>
    );
}

/** What a run has done and waits for, each with its time and in words. */
import type { JobAnswer, PendingAnswer, WhyAnswer } from "../../api/schema";
import { type Tone, toneOf } from "../../ui/Badge";
import { duration, relative } from "../../ui/format";
import { briefly, isHeld } from "../workflows/reasons";
import type { Entry, Journal } from "./journal";

export interface Part {
    id: string;
    label: string;
    /** The same as `to` if the start is not known. */
    from: number;
    /** Infinite while it goes on. */
    to: number;
    tone: Tone;
    text: string;
    /** The id of the job or workflow that it is. */
    child?: string;
}

export interface Run {
    job: JobAnswer;
    why?: WhyAnswer;
}

/** The reasons that only a run has. */
const PARKED = ["answer", "signal", "timer", "child"];
const LABEL_CHARACTERS_MAX = 60;
/** After all that has a time. The browser's clock may differ from the cluster's. */
const NOW = Number.MAX_SAFE_INTEGER;

/** Nothing for a job that is no run. */
export function partsOf(run: Run, { entries, pending, children, last }: Journal): Part[] {
    if (!last && !pending.length) return [];
    const ended = [...entries.values()].map((entry) => ofEntry(entry, run.job, children.get(entry.key)));
    const open = pending.flatMap((one) => {
        const entry = entries.get(one.key);
        if (!entry) return ofPending(one);
        // A child goes on when the wait for it has timed out.
        return one.child_id && entry.state === "timed out" ? { ...ofPending(one), id: `late ${one.key}` } : [];
    });
    return [...ended, ...open, ...present(run, pending)];
}

const since = (from: number) => ({ from, to: Infinity });
const named = (key: string) => ({ id: `key ${key}`, label: shortened(key) });

/** A key with only the first digits of its digests. The journal shows it in full. */
function shortened(key: string): string {
    const short = key.replace(/(:[0-9a-f]{4})[0-9a-f]{12}/g, "$1");
    return short.length > LABEL_CHARACTERS_MAX ? `…${short.slice(-LABEL_CHARACTERS_MAX)}` : short;
}

function ofEntry({ key, at, tookMs, state }: Entry, job: JobAnswer, child?: { id: string; at: number }): Part {
    if (state === "began")
        return job.state === "leased"
            ? { ...named(key), ...since(at), tone: "busy", text: "Began" }
            : { ...named(key), from: at, to: at, tone: "idle", text: "Began; its end is not known" };
    // A quick child ends before its id is noted.
    const from = Math.min(at - (tookMs ?? 0), child?.at ?? at);
    const words = { done: key.startsWith("ask:") ? "Answered" : "Done", failed: "Failed", "timed out": "Timed out" };
    const took = tookMs === undefined ? "" : ` in ${duration(tookMs)}`;
    const text = `${words[state]}${took}`;
    return { ...named(key), from, to: at, tone: toneOf(state), text, child: child?.id };
}

function ofPending({ key, child_id, waits_for, signal, until, ...one }: PendingAnswer): Part {
    const part = { ...named(key), ...since(Date.parse(one.since)) };
    if (child_id) return { ...part, tone: "busy", text: "Started", child: child_id };
    if (waits_for === "timer") return { ...part, tone: "busy", text: `Goes on ${until ? relative(until) : "later"}` };
    const [name, end] = [shortened(signal ?? key), until ? `; gives up ${relative(until)}` : ""];
    return waits_for === "answer"
        ? { ...part, label: name, tone: "warn", text: `Waits for an answer${end}` }
        : { ...part, tone: "warn", text: `Waits for the signal "${name}"${end}` };
}

/** What the run itself does now, unless its waits show that. */
function present({ job, why }: Run, pending: PendingAnswer[]): Part[] {
    const now = { id: "now", label: "Now", ...since(NOW) };
    if (job.state === "leased") return [{ ...now, tone: "busy", text: "With a worker" }];
    if (!why || why.reason === "not_waiting") return [];
    if (PARKED.includes(why.reason) && pending.some(({ waits_for }) => waits_for)) return [];
    return [{ ...now, ...standing(why) }];
}

export function standing(why: WhyAnswer): { tone: Tone; text: string } {
    // A child may have ended since it was listed.
    const [, end] = /^it is (succeeded|dead|cancelled)$/.exec(why.detail) ?? [];
    if (end) return { tone: toneOf(end), text: end.charAt(0).toUpperCase() + end.slice(1) };
    const isNamed = PARKED.includes(why.reason) && why.reason !== "timer";
    const text = isNamed ? why.detail.replace(/^it waits/, "Waits").replace(/"(.*)"/, shortened) : briefly(why);
    return { tone: isHeld(why) ? "warn" : "busy", text };
}

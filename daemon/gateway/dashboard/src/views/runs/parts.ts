/** What a run has done and waits for, each with its time and in words. */
import type { JobAnswer, QuestionAnswer, WhyAnswer } from "../../api/schema";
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
    questions: QuestionAnswer[];
}

/** The reasons that only a run has. */
const PARKED = ["answer", "signal", "timer", "child"];
const LABEL_CHARACTERS_MAX = 60;
/** After all that has a time. The browser's clock may differ from the cluster's. */
const NOW = Number.MAX_SAFE_INTEGER;

/** Nothing for a job that is no run. */
export function partsOf(run: Run, { entries, children, last }: Journal): Part[] {
    if (!last && !run.questions.length && !PARKED.includes(run.why?.reason ?? "")) return [];
    const ended = [...entries.values()].map((entry) => ofEntry(entry, run.job, children.get(entry.key)));
    const started = [...children]
        .filter(([key]) => !entries.has(key))
        .map(([key, { id, at }]): Part => ({ ...named(key), ...since(at), tone: "busy", text: "Started", child: id }));
    const asked = run.questions.map(({ name, asked_at, until }, index): Part => ({
        id: `question ${index}`,
        label: shortened(name),
        ...since(Date.parse(asked_at)),
        tone: "warn",
        text: `Waits for an answer${until ? `; gives up ${relative(until)}` : ""}`,
    }));
    return [...ended, ...started, ...asked, ...present(run, children)];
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

/** What the run itself does now, unless a question or a child shows that. A node names only the oldest wait. */
function present({ job, why, questions }: Run, children: Journal["children"]): Part[] {
    const now = { id: "now", label: "Now", ...since(NOW) };
    if (job.state === "leased") return [{ ...now, tone: "busy", text: "With a worker" }];
    if (!why || why.reason === "not_waiting") return [];
    const [, oldest = ""] = /"(.*)"/.exec(why.detail) ?? [];
    if (why.reason === "answer" ? questions.length : why.reason === "child" && children.has(oldest)) return [];
    return [{ ...now, ...standing(why) }];
}

export function standing(why: WhyAnswer): { tone: Tone; text: string } {
    // A child may be over and have no entry: it has just ended, or a retry dropped that.
    const [, end] = /^it is (succeeded|dead|cancelled)$/.exec(why.detail) ?? [];
    if (end) return { tone: toneOf(end), text: end.charAt(0).toUpperCase() + end.slice(1) };
    const isNamed = PARKED.includes(why.reason) && why.reason !== "timer";
    const text = isNamed ? why.detail.replace(/^it waits/, "Waits").replace(/"(.*)"/, shortened) : briefly(why);
    return { tone: isHeld(why) ? "warn" : "busy", text };
}

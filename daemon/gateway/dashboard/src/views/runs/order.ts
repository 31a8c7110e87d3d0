/** Orders the parts of a run by time alone: a journal does not say which step needed which. */
import type { Tone } from "../../ui/Badge";
import { count } from "../../ui/format";
import type { Part } from "./parts";

/** How much is drawn: stages, parts side by side in one, and parts in all. */
export interface Bounds {
    stages: number;
    breadth: number;
    parts: number;
}

/** Those who need somebody are the last to be folded. */
const URGENCY: Tone[] = ["bad", "warn", "busy", "idle", "good"];

/** Two moments at the same time are in no order. */
const isBefore = (a: Part, b: Part) => a.to <= b.from && a.from < b.to;
const byStart = (a: Part, b: Part) => a.from - b.from || (a.to === b.to ? 0 : a.to - b.to);
export const isOpen = ({ to }: Part) => to === Infinity;

/** The last stages and all that goes on, with how many earlier parts are left out and whether any are folded. */
export function latest(parts: Part[], bounds: Bounds): { shown: Part[]; earlier: number; isFolded: boolean } {
    const stages = stagesOf(parts);
    const kept: Part[][] = [];
    let room = bounds.parts;
    while (stages.length && kept.length < bounds.stages && room >= bounds.breadth) {
        const stage = stages.pop() ?? [];
        kept.unshift(stage);
        room -= Math.min(stage.length, bounds.breadth);
    }
    const before = stages.flat();
    const open = before.filter(isOpen);
    kept[0]?.unshift(...open);
    return {
        shown: kept.flatMap((stage) => folded(stage, bounds.breadth)),
        earlier: before.length - open.length,
        isFolded: kept.some((stage) => stage.length > bounds.breadth),
    };
}

/** The ids of those that ended before a part began, with nothing between. */
export function justBefore(part: Part, parts: Part[]): string[] {
    const before = parts.filter((other) => isBefore(other, part)).sort(byStart);
    const last = before.at(-1);
    return before.filter((other) => last && !isBefore(other, last)).map(({ id }) => id);
}

/** All parts of a stage were under way at one moment. */
function stagesOf(parts: Part[]): Part[][] {
    const stages: Part[][] = [];
    let firstToEnd: Part | undefined;
    for (const part of parts.toSorted(byStart)) {
        if (!firstToEnd || isBefore(firstToEnd, part)) {
            stages.push([]);
            firstToEnd = part;
        }
        if (part.to < firstToEnd.to) firstToEnd = part;
        stages.at(-1)?.push(part);
    }
    return stages;
}

/** One part stands for those without room. It spans all their times, so that its edges hold for each of them. */
function folded(stage: Part[], breadth: number): Part[] {
    if (stage.length <= breadth) return stage;
    const sorted = stage.toSorted((a, b) => URGENCY.indexOf(a.tone) - URGENCY.indexOf(b.tone));
    const rest = sorted.splice(breadth - 1);
    const [failed, open] = [rest.filter(({ tone }) => tone === "bad").length, rest.filter(isOpen).length];
    const counts = Object.entries({ failed, open, ended: rest.length - failed - open }).filter(([, number]) => number);
    const more: Part = {
        id: `more ${stage[0]?.id ?? ""}`,
        label: `${count(rest.length)} more`,
        from: Math.min(...rest.map(({ from }) => from)),
        to: Math.max(...rest.map(({ to }) => to)),
        tone: rest[0]?.tone ?? "idle",
        text: counts.map(([word, number]) => `${count(number)} ${word}`).join(", "),
    };
    return [...sorted, more];
}

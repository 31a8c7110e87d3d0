/** Nodes keep no history of their queues' counts, so the page keeps those that it has read. */
import type { QueueAnswer } from "../api/schema";
import { Store } from "./store";

const SAMPLES_MAX = 300;
const APART_MS = 2_000;

interface Counts {
    ready: number;
    leased: number;
    dead: number;
    waitMs: number;
    arrived: number;
    succeeded: number;
}

interface Sample {
    at: number;
    queues: Map<string, Counts>;
}

/** A time, and the value then. */
export type Point = [number, number];

export const samples = new Store<Sample[]>([]);

export function sample(queues: QueueAnswer[]): void {
    const [at, last] = [Date.now(), samples.value.at(-1)];
    if (last && at - last.at < APART_MS) return;
    const counts = queues.map((queue): [string, Counts] => [
        queue.name,
        {
            ready: queue.ready,
            leased: queue.leased,
            dead: queue.dead,
            waitMs: queue.oldest_ready_ms ?? 0,
            arrived: queue.arrived_total,
            succeeded: queue.succeeded_total,
        },
    ]);
    samples.set([...samples.value.slice(1 - SAMPLES_MAX), { at, queues: new Map(counts) }]);
}

function values({ queues }: Sample, field: keyof Counts, queue?: string): number[] {
    return queue === undefined
        ? [...queues.values()].map((counts) => counts[field])
        : [queues.get(queue)?.[field] ?? 0];
}

/** A count over time, of one queue or of all. Of waits it is the longest. */
export function levels(all: Sample[], field: keyof Counts, queue?: string): Point[] {
    const join = field === "waitMs" ? Math.max : (a: number, b: number) => a + b;
    return all.map((each) => [each.at, values(each, field, queue).reduce((a, b) => join(a, b), 0)]);
}

/** How fast a total grew, by the second. It is taken over three samples, since replicas of different ages answer. */
export function rates(all: Sample[], field: "arrived" | "succeeded", queue?: string): Point[] {
    const totals = levels(all, field, queue);
    return totals.slice(1).map(([at, total], index) => {
        const [since, before] = totals[Math.max(0, index - 2)] ?? [at, total];
        return [at, (Math.max(0, total - before) * 1_000) / (at - since)];
    });
}

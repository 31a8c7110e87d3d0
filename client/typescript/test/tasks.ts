/** Tasks that the tests run in this process, and in workers of their own. */

import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { App, Fail, RetryLater, signal } from "../src/index.js";

export const app = new App();

function hello(name: string, greeting = "Hello"): string {
    return `${greeting}, ${name}`;
}

/** Says that it began, waits for the file, and gives the process that did it. */
async function wait(file: string): Promise<number> {
    console.log("began");
    try {
        while (!existsSync(file)) await sleep(10, undefined, { signal: signal() });
    } catch (error) {
        console.log("stopped");
        throw error;
    }
    return process.pid;
}

const seen = new Map<string, number>();

/** How often this process was called with the key, this time included. */
function count(key: string): number {
    const times = (seen.get(key) ?? 0) + 1;
    seen.set(key, times);
    return times;
}

export const greet = app.task("greet", hello);
export const upper = app.task("upper", (text: string) => text.toUpperCase(), { queue: "texts" });
export const lower = app.task("lower", (text: string) => text.toLowerCase(), { queue: "texts" });
export const double = app.task("double", (number: number) => Promise.resolve(number * 2));

export const flaky = app.task(
    "flaky",
    (key: string) => {
        if (count(key) === 1) throw new RangeError("the first time never works");
        return "done";
    },
    { retries: 1 },
);

export const broken = app.task(
    "broken",
    (reason: string): never => {
        throw new TypeError(reason);
    },
    { retries: 0 },
);

/** Fails with as much of the reason as it is told to say. */
export const hopeless = app.task(
    "hopeless",
    (reason: string, length?: number): never => {
        throw new Fail(reason.slice(0, length));
    },
    { retries: 9 },
);

export const busy = app.task(
    "busy",
    (key: string) => {
        if (count(key) < 3) throw new RetryLater("100ms");
        return "at last";
    },
    { retries: 0 },
);

export const large = app.task("large", (bytes: number) => "x".repeat(bytes), { retries: 9 });

const twice = app.task("twice", async (text: string) => Promise.resolve(text + text));
/** Gives the lengths of a text, and of what a step and a run of its own make of it. */
export const letters = app.task("letters", async (text: string) => {
    const texts = [text, await twice(text), await twice.run(text)];
    return texts.map(({ length }) => length);
});

export const nested = app.task("nested", (depth: number) => {
    let result: unknown = null;
    for (let level = 0; level < depth; level += 1) result = [result];
    return result;
});
export const late = app.task("late", () => sleep(60_000, "late", { signal: signal() }), {
    retries: 0,
    timeout: "200ms",
});

export const slow = app.task("slow", wait);
export const waits = app.task("waits", wait);

/** Holds up the whole process until the file is there. */
export const computes = app.task(
    "computes",
    (file: string) => {
        console.log("began");
        while (!existsSync(file)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
        return "computed";
    },
    { retries: 0 },
);

/** Gives the processes that did its two steps. */
export const journey = app.task("journey", async (file: string) => [await here(), await slow(file)]);
const here = app.task("here", async () => Promise.resolve(process.pid));

/** Runs that a worker in this process does. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { App, BravoError, type RunFailed, type Schema } from "../src/index.js";
import { dev, ended } from "./cluster.js";

const node = await dev();
process.env.BRAVO_SERVER = node.url;
const tasks = await import("./tasks.js");
const { app, broken, busy, double, flaky, greet, hopeless, large, late, letters, lower, nested, upper } = tasks;

const done = new AbortController();
const here = [
    "greet",
    "texts",
    "double",
    "flaky",
    "broken",
    "hopeless",
    "busy",
    "large",
    "late",
    "letters",
    "twice",
    "nested",
];
let working: Promise<void>;

before(() => {
    working = app.work({ queues: here, concurrency: 100, signal: done.signal });
});
after(async () => {
    done.abort();
    await working;
    await ended(node.process, "SIGTERM");
});

async function post(path: string, body: unknown): Promise<Response> {
    const init = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
    return fetch(`${node.url}/api/v1/${path}`, init);
}

test("a worker does what was started, and its result comes back", async () => {
    assert.equal(greet("Ada"), "Hello, Ada");
    assert.equal(await greet.run("Ada"), "Hello, Ada");
    const run = await greet.start("Ada", "Good morning");
    assert.equal(await run.result(), "Good morning, Ada");
});

test("tasks of one queue are told apart", async () => {
    assert.deepEqual(await Promise.all([upper.run("Tea"), lower.run("Tea")]), ["TEA", "tea"]);
});

test("another program writes a job by hand", async () => {
    for (const payload of [["Bob"], "Bob"]) {
        const { jobs } = (await (await post("jobs", { queue: "greet", payload })).json()) as { jobs: { id: string }[] };
        const path = `${node.url}/api/v1/jobs/${jobs[0]?.id ?? ""}`;
        let job: { state: string; result?: unknown };
        do job = (await (await fetch(path)).json()) as typeof job;
        while (job.state !== "succeeded");
        assert.equal(job.result, "Hello, Bob");
    }
});

test("a run that failed is tried again", async () => {
    assert.equal(await flaky.run("again"), "done");
});

test("a run that failed for good says why", async () => {
    const failed = (text: RegExp) => (error: RunFailed) => error.code === "dead" && text.test(error.detail);
    await assert.rejects(broken.run("no such thing"), failed(/^TypeError: no such thing/));
    await assert.rejects(hopeless.run("never"), failed(/^never$/));
    await assert.rejects(hopeless.run("half a \u{1F375}", 8), failed(/^half a \ufffd$/));
    await assert.rejects(late.run(), failed(/^no result after 200 ms$/));
});

test("a provider that is busy costs no attempt", async () => {
    assert.equal(await busy.run("provider"), "at last");
});

test("arguments and results beyond what a job has room for are artifacts that nobody sees", async () => {
    const largest = (1 << 20) - 2;
    for (const length of [largest, largest + 1]) assert.equal((await large.run(length)).length, length);
    const name = "é".repeat(1 << 20);
    assert.equal(await greet.run(name), `Hello, ${name}`);
    assert.deepEqual(await letters.run(name), [1 << 20, 2 << 20, 2 << 20]);
});

test("a result that the server refuses fails its run, and no other", async () => {
    const [odd, plain] = [nested.start(500), nested.start(1)];
    assert.deepEqual(await (await plain).result(), [null]);
    await assert.rejects((await odd).result(), /dead: the result was refused: invalid_argument/);
});

test("a thousand runs go through one worker", async (context) => {
    const began = performance.now();
    const runs = await double.startMany(Array.from({ length: 1_000 }, (_, number): [number] => [number]));
    const results = await Promise.all(runs.map((run) => run.result()));
    assert.deepEqual(
        results,
        Array.from({ length: 1_000 }, (_, number) => number * 2),
    );
    context.diagnostic(`${Math.round(1e6 / (performance.now() - began))} runs a second`);
});

test("options of a run reach the server", async () => {
    const options = { delay: "1h", priority: 7, uniqueKey: "only", orderKey: "row", metadata: { by: "test" } } as const;
    const [first, second] = [await greet.options(options).start("a"), await greet.options(options).start("b")];
    assert.equal(first.id, second.id);
    const job = (await (await fetch(`${node.url}/api/v1/jobs/${first.id}`)).json()) as Record<string, unknown>;
    assert.deepEqual([job.state, job.priority, job.metadata], ["scheduled", 7, { by: "test" }]);
    await first.cancel();
    await first.cancel();
    await assert.rejects(first.result(), (error: RunFailed) => error.code === "cancelled");
});

test("a run that outlasts its worker's grace is another worker's, and has lost no attempt", async () => {
    const passing = new App();
    const first = new AbortController();
    const second = new AbortController();
    const patient = passing.task(
        "patient",
        () => {
            if (first.signal.aborted) return "second";
            first.abort();
            return new Promise<string>(() => undefined);
        },
        { retries: 0 },
    );
    const run = await patient.start();
    await passing.work({ signal: first.signal, grace: "50ms" });
    const working = passing.work({ signal: second.signal });
    assert.equal(await run.result(), "second");
    second.abort();
    await working;
});

test("a task is started as a template by those who know its name alone", async () => {
    const own = new App();
    const input: Schema<{ of: string }> = {
        "~standard": { version: 1, vendor: "test", validate: (value) => ({ value: value as { of: string } }) },
    };
    const praise = own.task("praise", ({ of }) => `good ${of}`, { input });
    await assert.rejects(praise.register(), TypeError, "its schema writes no JSON Schema");
    await assert.rejects(upper.register({ parameters: { type: "object" } }), /queue/);
    await praise.register({ description: "Praises", parameters: { type: "object", required: ["of"] } });
    const stop = new AbortController();
    const working = own.work({ signal: stop.signal });
    const body = { name: "praise", template: "praise", input: { of: "tea" } };
    assert.equal((await post("workflows", { ...body, input: {} })).status, 400);
    const { id } = (await (await post("workflows", body)).json()) as { id: string };
    let workflow: { status: string; tasks: { result?: unknown }[] };
    do workflow = (await (await fetch(`${node.url}/api/v1/workflows/${id}`)).json()) as typeof workflow;
    while (workflow.status === "running");
    assert.equal(workflow.tasks[0]?.result, "good tea");
    stop.abort();
    await working;
});

test("a task is registered although JSON Schema has no type for some of its input", async () => {
    const parameters = { type: "object", properties: { due: {} } };
    // As zod writes an object with a date.
    const write = ({ libraryOptions }: { libraryOptions?: { unrepresentable?: string } }): object => {
        if (libraryOptions?.unrepresentable !== "any") throw new Error("a date has no JSON Schema");
        return parameters;
    };
    const standard = { version: 1 as const, vendor: "zod", validate: (value: unknown) => ({ value }) };
    const input = { "~standard": { ...standard, jsonSchema: { input: write } } };
    await new App().task("dated", () => null, { input }).register();
    const template = await (await fetch(`${node.url}/api/v1/templates/dated`)).text();
    assert.match(template, /"due":\s*\{\}/);
});

test("a refusal has the server's code and words", async () => {
    await assert.rejects(greet.options({ priority: 12 }).start("a"), (error: BravoError) => {
        return error instanceof BravoError && error.code === "invalid_argument" && error.detail.includes("priority");
    });
});

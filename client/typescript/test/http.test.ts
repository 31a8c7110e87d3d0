/** Runs over HTTP, at a server that answers as a node does. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";

import { App, ask, emit, type RunFailed, sleep, waitFor } from "../src/index.js";
import { type Served, serve } from "./server.js";

/** Has a worker do the tasks of the App while the test goes on. */
async function working(context: TestContext, served: Served, tasks: (app: App) => () => Promise<void>): Promise<void> {
    const app = new App({ servers: served.url });
    const body = tasks(app);
    const stop = new AbortController();
    const work = app.work({ signal: stop.signal, grace: "1s" });
    try {
        await body();
    } finally {
        stop.abort();
        await work;
    }
    context.diagnostic(`${served.calls.length} calls`);
}

test("a run goes on from a journal of many pages, after each wait", async (context) => {
    const served = await serve(context, { clock: true });
    const done: number[] = [];
    await working(context, served, (app) => {
        const step = app.task("step", async (number: number) => Promise.resolve(done.push(number)));
        const part = app.task("part", (number: number) => number * 2);
        const run = app.task("run", async () => {
            for (let number = 0; number < 10; number += 1) await step(number);
            await sleep("50ms");
            const answer = await ask("sure");
            const parts = await Promise.all([1, 2, 3].map((number) => part.run(number)));
            return [answer, ...parts];
        });
        return async () => {
            const started = await run.start();
            await started.answer("sure", { yes: true });
            assert.deepEqual(await started.result(), [{ yes: true }, 2, 4, 6]);
        };
    });
    assert.deepEqual(done, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
});

test("steps that end side by side are written in one call", async (context) => {
    const served = await serve(context, { clock: true });
    await working(context, served, (app) => {
        const step = app.task("step", async (number: number) => Promise.resolve(number));
        const run = app.task("run", async () => {
            return (await Promise.all(Array.from({ length: 100 }, (_, number) => step(number)))).length;
        });
        return async () => {
            assert.equal(await run.run(), 100);
        };
    });
    assert.equal(served.calls.filter((call) => call === "POST jobs/journal").length, 1);
    // A key would cost the cluster another write, and none of these does anything twice.
    assert.deepEqual([served.keyed.has("jobs"), served.keyed.has("jobs/journal")], [true, false]);
});

test("a value beyond the journal's limit goes there and back as an artifact", async (context) => {
    const served = await serve(context, { clock: true });
    await working(context, served, (app) => {
        const step = app.task("step", async () => Promise.resolve("x".repeat(300_000)));
        const run = app.task("run", async () => {
            const text = await step();
            await sleep("10ms");
            return text.length;
        });
        return async () => {
            assert.equal(await run.run(), 300_000);
        };
    });
    const artifacts = served.calls.filter((call) => call.includes(" artifacts/default/runs/test-1/"));
    assert.deepEqual(
        artifacts.map((call) => call.split(" ")[0]),
        ["PUT", "GET"],
    );
});

test("a run whose partition has no leader just now writes its step again", async (context) => {
    const served = await serve(context, { clock: true });
    let refusals = 2;
    served.refuse = (path) => {
        return path === "jobs/journal" && (refusals -= 1) >= 0 ? { code: "no_leader" } : undefined;
    };
    await working(context, served, (app) => {
        const seen: string[] = [];
        const step = app.task("step", async () => Promise.resolve(seen.push("done")));
        const run = app.task("run", async () => step());
        return async () => {
            assert.equal(await run.run(), 1);
        };
    });
});

test("a run whose journal is full is dead at once, with the reason", async (context) => {
    const served = await serve(context, { clock: true });
    served.refuse = (path) => (path === "jobs/journal" ? { code: "payload_too_large" } : undefined);
    await working(context, served, (app) => {
        const step = app.task("step", async () => Promise.resolve());
        const run = app.task("run", async () => step());
        return async () => {
            await assert.rejects(run.run(), (error: RunFailed) => error.detail.includes("payload_too_large"));
        };
    });
});

test("a cancel reaches a run that works, and one that waits", async (context) => {
    const served = await serve(context, { clock: true });
    await working(context, served, (app) => {
        const works = app.task("works", async () => new Promise(() => undefined));
        const waits = app.task("waits", async () => waitFor("never"));
        return async () => {
            const runs = [await works.start(), await waits.start()];
            await Promise.all(
                runs.map(async (run) => {
                    await run.cancel();
                    await assert.rejects(run.result(), (error: RunFailed) => error.code === "cancelled");
                }),
            );
        };
    });
});

test("what a run says is sent before it gives its lease back", async (context) => {
    const served = await serve(context, { clock: true });
    // The call is repeated after a pause, in which the run has nothing left to do but wait.
    let refusals = 2;
    served.refuse = (path) => (path.endsWith("/stream") && (refusals -= 1) >= 0 ? { code: "shed" } : undefined);
    await working(context, served, (app) => {
        const speaks = app.task("speaks", async () => {
            await emit("the last word");
            await ask("publish");
        });
        return async () => {
            const row = served.engine.row((await speaks.start()).id);
            while (row.state !== "parked") await sleep("5ms");
            assert.deepEqual(row.heard.at(-1), { step: "speaks", data: "the last word" });
        };
    });
});

test("a run that waits for more is not parked while the large result of a child is on its way", async (context) => {
    const served = await serve(context, { clock: true });
    let calls = 0;
    served.refuse = (path) => (path.endsWith("/result") && (calls += 1) === 2 ? { code: "shed" } : undefined);
    await working(context, served, (app) => {
        const child = app.task("child", () => "x".repeat(2 << 20));
        const run = app.task("run", async () =>
            Promise.race([child.run().then(({ length }) => length), waitFor("no")]),
        );
        return async () => {
            assert.equal(await run.run(), 2 << 20);
        };
    });
});

test("who watches a run hears all of it, over broken connections", async (context) => {
    const served = await serve(context, { clock: true });
    await working(context, served, (app) => {
        const write = app.task("write", async () => {
            for (const token of ["a", "b", "c", "d"]) await emit(token);
        });
        return async () => {
            const events = (await write.start()).stream();
            const heard = await Array.fromAsync(events, (event) => ("data" in event ? event.data : "reset"));
            assert.deepEqual(heard, ["reset", "a", "b", "c", "d"]);
        };
    });
});

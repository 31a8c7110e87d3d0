/** Workers in processes of their own: cancelled, killed, and told to stop. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { App, type Run, type RunFailed } from "../src/index.js";
import { dev, ended, folder, worker, working } from "./cluster.js";
import { serve } from "./server.js";

const node = await dev();
process.env.BRAVO_SERVER = node.url;
const { computes, slow, waits } = await import("./tasks.js");

after(() => ended(node.process, "SIGTERM"));

describe("a worker", { concurrency: true }, () => {
    test("a run is cancelled while its function works, and the function hears of it", async () => {
        const { child, said } = worker("waits");
        const run = await waits.start(join(folder(), "never"));
        await said("began");
        await run.cancel();
        await assert.rejects(run.result(), (error: RunFailed) => error.code === "cancelled");
        await said("stopped");
        await ended(child, "SIGTERM");
    });

    test("it stops at whatever moment its signal is aborted, and leaves its runs to the next one", async () => {
        const app = new App();
        const inner = app.task("inner", (number: number) => number);
        const outer = app.task("outer", async (number: number) => await inner.run(number));
        const pausesMs = [0, 1, 2, 5, 10, 20, 40, 60, 80, 120, 160];
        const runs: Run<number>[] = [];
        await app.work({ signal: AbortSignal.abort() });
        for (const ms of pausesMs) {
            runs.push(await outer.start(ms));
            await working(app, () => sleep(ms));
        }
        await working(app, async () => {
            assert.deepEqual(await Promise.all(runs.map((run) => run.result())), pausesMs);
        });
    });

    test("the run of a killed worker is another one's", async () => {
        const [holder, file] = [worker("slow", "3s"), join(folder(), "end")];
        const run = await slow.start(file);
        await holder.said("began");
        await ended(holder.child, "SIGKILL");
        writeFileSync(file, "");
        const { child } = worker("slow");
        assert.equal(await run.result(), child.pid);
        await ended(child, "SIGTERM");
    });

    test("a worker extends the lease of a function that computes, and ends that when it is told to stop", async (context) => {
        const [served, file] = [await serve(context, { clock: false }), join(folder(), "end")];
        const { child, said } = worker("computes", "5m", served.url);
        const run = await new App({ servers: served.url }).task("computes", computes).start(file);
        await said("began");
        child.kill("SIGTERM");
        while (!served.calls.includes("POST jobs/extend")) await sleep(10);
        writeFileSync(file, "");
        assert.equal(await run.result(), "computed");
        await said("ended");
    });
});

/** Runs at a real node. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { App } from "../src/index.js";
import { dev, ended, folder, worker, working } from "./cluster.js";
import { gate } from "./gate.js";
import { type Call, Player } from "./player.js";
import { scripts } from "./scripts.js";

const node = await dev();
process.env.BRAVO_SERVER = node.url;
const { app, report } = await import("./report.js");
const { journey } = await import("./tasks.js");

after(() => ended(node.process, "SIGTERM"));

/** A script in which everything takes so many times as long. */
function slowed(script: Call[], factor: number): Call[] {
    const slow = (name: string, value: unknown): unknown => (name.endsWith("_ms") ? Number(value) * factor : value);
    return JSON.parse(JSON.stringify(script), slow) as Call[];
}

describe("a node answers as the scripts say", { concurrency: 4 }, () => {
    for (const [name, script] of scripts()) {
        const play = (factor: number): Promise<void> =>
            new Player(node.url, (ms) => sleep(ms)).play(slowed(script, factor));
        // A busy machine may miss a moment that a script counts on. What is wrong is so in slow motion too.
        const isTimed = script.some((call) => "pass_ms" in call);
        test(name, () => (isTimed ? play(1).catch(() => play(4).catch(() => play(16))) : play(16)));
    }
});

test("an agent of six steps asks a person, and has 20 parts written elsewhere", async (context) => {
    const stop = new AbortController();
    const work = app.work({ signal: stop.signal, concurrency: 20 });
    try {
        const began = performance.now();
        const run = await report.start("tea");
        await run.answer("publish", true);
        assert.equal(await run.result(), "<publish 20 parts of <research<plantea>>>");
        context.diagnostic(`${Math.round(performance.now() - began)} ms`);
    } finally {
        stop.abort();
        await work;
    }
});

test("the run of a killed worker goes on with another one, after the last step that was done", async () => {
    const [holder, file] = [worker("journey", "3s"), join(folder(), "end")];
    const run = await journey.start(file);
    await holder.said("began");
    await ended(holder.child, "SIGKILL");
    writeFileSync(file, "");
    const { child } = worker("journey");
    assert.deepEqual(await run.result(), [holder.child.pid, child.pid]);
    await ended(child, "SIGTERM");
});

test("a run that never parked cleans up when it is cancelled between two workers", async () => {
    const [app, began, done] = [new App(), gate(), [] as string[]];
    const options = { grace: "1ms", lease: "5m", concurrency: 1 } as const;
    let isFirstWorker = true;
    const note = app.task("note", async (what: string) => Promise.resolve(done.push(what)), { queue: "tours" });
    const travelling = async (): Promise<void> => {
        began.open();
        if (isFirstWorker) await gate().opened;
    };
    const travel = app.task("travel", travelling, { queue: "tours" });
    const touring = async (): Promise<void> => {
        try {
            await note("booked");
            await travel();
        } catch (error) {
            await note((error as Error).name);
            throw error;
        }
    };
    const run = await app.task("tour", touring, { queue: "tours", cleansUp: true }).start();
    await working(app, () => began.opened, options);
    isFirstWorker = false;
    await run.cancel();
    await working(app, () => assert.rejects(run.result(), { code: "cancelled" }), options);
    assert.deepEqual(done, ["booked", "Cancelled"]);
});

/** Runs that repeat something beside a wait: they hear of its end, and spare their journal. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { App, RetryLater, sleep, waitFor } from "../src/index.js";
import { dev, ended, journalKeys, working } from "./cluster.js";
import { gate } from "./gate.js";
import { serve } from "./server.js";

const node = await dev();
after(() => ended(node.process, "SIGTERM"));

for (const kind of ["step", "0ms", "5ms"] as const) {
    test(`a loop of races hears a signal, in the same round in a replay; against: ${kind}`, async () => {
        const [app, looping, rounds] = [new App({ servers: node.url }), gate(), [] as number[]];
        const step = app.task("step", async () => {
            // Takes time without letting a timer run, so that a quick machine does not fill the journal.
            Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
            await Promise.resolve();
        });
        const run = app.task(randomUUID(), async () => {
            const stop = waitFor("stop");
            for (let round = 0; ; round += 1) {
                if (round === 3) looping.open();
                if ((await Promise.race([kind === "step" ? step() : sleep(kind), stop])) !== 7) continue;
                if (rounds.push(round) === 1) throw new RetryLater("1ms");
                return;
            }
        });
        await working(app, async () => {
            const started = await run.start();
            await looping.opened;
            await started.signal("stop", 7);
            await started.result();
        });
        assert.deepEqual(rounds, [rounds[0], rounds[0]]);
    });
}

test("short sleeps end beside 1,000 open children", async () => {
    const [app, queue] = [new App({ servers: node.url }), randomUUID()];
    const child = app.task(randomUUID(), (count: number) => count);
    let attempts = 0;
    const run = app.task(queue, async () => {
        attempts += 1;
        const children = await child.startMany(Array.from({ length: 1_000 }, (_, count) => [count]));
        for (const started of children) void started.result();
        for (let tick = 0; tick < 5; tick += 1) await sleep("20ms");
    });
    const body = async (): Promise<void> => {
        const started = await run.start();
        await started.result();
        assert.ok(attempts < 20 && (await journalKeys(node, started.id)).length < 20);
    };
    await working(app, body, { queues: [queue] });
});

test("steps that are put off in turns leave no entries once the wait beside them is over", async (context) => {
    const served = await serve(context, { clock: false });
    const app = new App({ servers: served.url });
    const poll = app.task("poll", async (hours: number) => Promise.reject(new RetryLater(`${hours}h`)));
    const run = app.task("run", async () => Promise.all([poll(11), poll(13), sleep("1h")]));
    await working(app, async () => {
        const row = served.engine.row((await run.start()).id);
        for (let hour = 0; hour < 100; hour += 1) {
            while (["ready", "leased"].includes(row.state)) await pause(5);
            served.engine.advance(served.engine.now + 3_600_000);
        }
        assert.ok(row.lease_token > 6 && row.entries.length < 10, `${row.entries.length} entries`);
    });
});

test("a look at another run beside a wait leaves one entry", async () => {
    const app = new App({ servers: node.url });
    const other = await app.task(randomUUID(), async () => waitFor("never")).start();
    const run = app.task(randomUUID(), async () => Promise.race([other.result(), waitFor("stop")]));
    await working(app, async () => {
        const { id } = await run.start();
        const keys = async (): Promise<string> => (await journalKeys(node, id)).join();
        while (!(await keys()).includes("/later")) await pause(50);
        assert.doesNotMatch(await keys(), /~paused/);
    });
});

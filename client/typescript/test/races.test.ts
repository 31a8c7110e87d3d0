/** Runs that do several things at once, and what their replays must not change or repeat. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { HttpCluster } from "../src/http/cluster.js";
import { App, ask, BravoError, RetryLater, signal, sleep, Unknown, waitFor } from "../src/index.js";
import { dev, ended, journalKeys, working } from "./cluster.js";
import { gate } from "./gate.js";

const node = await dev();
after(() => ended(node.process, "SIGTERM"));

const KEYS = ["s", "s".repeat(500)];

async function endless(): Promise<void> {
    await gate().opened;
}

/** What the code gives at first and in two replays, at a real node. */
async function replayed<T>(app: App, code: () => Promise<T>): Promise<T[]> {
    const seen: T[] = [];
    const next = app.task("next", async (count: number) => Promise.resolve(count));
    const run = app.task(randomUUID(), async () => {
        if ((await next(seen.push(await code()))) < 3) throw new RetryLater("1ms");
    });
    await working(app, run.run);
    return seen;
}

for (const key of KEYS) {
    test(`a step that is done once ends at the same place in a replay; key of ${key.length}`, async () => {
        const [app, began, go] = [new App({ servers: node.url }), gate(), gate()];
        const slow = app.task("slow", async () => (began.open(), go.opened.then(() => "slow")), { once: true });
        const quick = app.task("quick", async () => began.opened.then(() => "quick"));
        const seen = await replayed(app, async () => {
            const both = [slow.options({ key })(), quick()];
            const first = await Promise.race(both);
            go.open();
            await Promise.all(both);
            return first;
        });
        assert.deepEqual(seen, Array(3).fill("quick"));
    });

    test(`a step keeps its pause at a node though a signal wakes the run; key of ${key.length}`, async () => {
        const app = new App({ servers: node.url });
        let tries = 0;
        const step = app.task("step", async () => ((tries += 1), Promise.reject(new RetryLater("1d"))));
        const run = app.task(randomUUID(), async () => Promise.race([step.options({ key })(), waitFor("stop")]));
        await working(app, async () => {
            const started = await run.start();
            const job = async (): Promise<string> => (await fetch(`${node.url}/api/v1/jobs/${started.id}`)).text();
            while (!/"state":"(blocked|dead)"/.test(await job())) await pause(10);
            await started.signal("stop", 7);
            assert.deepEqual([await started.result(), tries], [7, 1]);
        });
    });
}

test("a step that is done once and lost to a sleep loses in a replay, and stays Unknown", async () => {
    const [app, began] = [new App({ servers: node.url }), gate()];
    const pay = app.task("pay", async () => (began.open(), endless()), { once: true });
    let attempts = 0;
    const seen = await replayed(app, async () => {
        const paid = pay().catch((error: unknown) => error instanceof Unknown);
        const first = await Promise.race([paid, began.opened.then(() => sleep("20ms")).then(() => "late")]);
        return [first, (attempts += 1) === 1 || (await paid)];
    });
    assert.deepEqual(seen, Array(3).fill(["late", true]));
});

test("a wait beside a step times out only if no signal came", async () => {
    const app = new App({ servers: node.url });
    const long = app.task("long", endless);
    const run = app.task(randomUUID(), async () => Promise.race([long(), waitFor("stop", { timeout: "20ms" })]));
    const [told, untold] = [await run.start(), await run.start()];
    await told.signal("stop", 7);
    await working(app, async () => {
        assert.deepEqual([await told.result(), await untold.result()], [7, null]);
    });
});

test("a question beside a step is listed and answered in the test kit", async () => {
    const [app, looked] = [new App(), gate()];
    const long = app.task("long", endless);
    const run = app.task("run", async () =>
        Promise.race([long(), ask("stop"), waitFor("look").then(looked.open).then(endless)]),
    );
    await app.test({}, async () => {
        const started = await run.start();
        await started.signal("look");
        await looked.opened;
        assert.equal((await app.questions()).length, 1);
        await started.answer("stop", 7);
        assert.equal(await started.result(), 7);
    });
});

for (const replay of [false, true]) {
    for (const error of [new RetryLater("1s"), new Error("no")]) {
        test(`a step keeps its pause after ${error.name} though sleeps wake the run; replay: ${replay}`, async () => {
            const app = new App();
            let tries = 0;
            const step = app.task("step", async () => ((tries += 1) < 3 ? Promise.reject(error) : "done"), {
                retries: 2,
            });
            const ticks = async (): Promise<void> => {
                for (let tick = 0; tick < 12; tick += 1) await sleep("100ms");
            };
            const run = app.task("run", async () => (await Promise.all([step(), ticks()]))[0]);
            const body = async (): Promise<void> => {
                const started = await run.start();
                await sleep("450ms");
                assert.equal(tries, 1);
                await sleep("1s");
                assert.equal(tries, 2);
                assert.equal(await started.result(), "done");
            };
            await app.test({}, body, { replay });
        });
    }

    for (const kind of ["plain", "nested", "once"]) {
        test(`a cancelled ${kind} step does not begin again during the clean-up; replay: ${replay}`, async () => {
            const [app, began, calls] = [new App(), gate(), [] as string[]];
            const note = app.task("note", async (what: string) => Promise.resolve(calls.push(what)));
            const booking = async (): Promise<void> => {
                began.open();
                if (calls.push("book") === 1) await pause(3_600_000, undefined, { signal: signal() });
            };
            const book = app.task("book", booking, { once: kind === "once" });
            const trip = app.task("trip", async () => book());
            const undo = async (error: unknown): Promise<void> => {
                await note((error as Error).name);
                await sleep("1h");
                await note("end");
                throw error;
            };
            const run = app.task("run", async () => (kind === "nested" ? trip : book)().catch(undo), {
                cleansUp: true,
            });
            const body = async (): Promise<void> => {
                const started = await run.start();
                await began.opened;
                await started.cancel();
                await assert.rejects(started.result(), { code: "cancelled" });
                assert.deepEqual(calls, ["book", "Cancelled", "end"]);
                if (replay || kind === "once") return;
                await started.retry();
                await started.result();
                assert.equal(calls.at(-1), "book");
            };
            await app.test({}, body, { replay });
        });
    }
}

for (const [during, delay] of [
    ["beginning", "0ms"],
    ["pause", "500ms"],
] as const) {
    test(`a step is done once if the step around it is retried during its ${during}`, async () => {
        const app = new App({ servers: node.url });
        const [long, paying] = [app.task("long", endless), [] as Promise<void>[]];
        let tries = 0;
        const decline = async (): Promise<void> => {
            if ((tries += 1) === 1) await Promise.reject(new RetryLater("1s"));
        };
        const pay = app.task("pay", decline, { once: true });
        const order = app.task("order", async () => {
            if (paying.push(pay()) === 1) throw new RetryLater(delay);
            await Promise.allSettled(paying);
        });
        // The step beside it keeps the lease.
        await working(app, app.task(randomUUID(), async () => Promise.race([long(), order()])).run);
        assert.ok(tries <= 2);
    });
}

for (const length of [1, 300_000]) {
    test(`a signal of ${length} characters is sent once though its step is repeated`, async (context) => {
        const app = new App({ servers: node.url });
        const write = context.mock.method(HttpCluster.prototype, "write");
        // The second write is the end of the first signal.
        write.mock.mockImplementationOnce(() => Promise.reject(new BravoError("no_leader", "an election")), 1);
        const count = app.task(randomUUID(), async () => {
            let signals = 0;
            while ((await waitFor("next")) !== null) signals += 1;
            return signals;
        });
        const counter = await count.start();
        const send = app.task(randomUUID(), async () => {
            for (const value of ["x".repeat(length), "x".repeat(length), null]) await counter.signal("next", value);
        });
        await working(app, async () => {
            await send.run();
            assert.equal(await counter.result(), 2);
        });
    });
}

test("a signal that was refused is sent when its run is retried", async () => {
    const app = new App({ servers: node.url });
    const receiver = await app.task(randomUUID(), async () => waitFor("go")).start();
    const send = app.task(randomUUID(), async () => receiver.signal("go", 7), { retries: 0 });
    await receiver.cancel();
    await working(app, async () => {
        const sender = await send.start();
        await assert.rejects(sender.result(), /conflict/);
        await receiver.retry();
        await sender.retry();
        await sender.result();
        assert.equal(await receiver.result(), 7);
    });
});

test("a retry from a signal sends it again, and a plain retry does not", async () => {
    const app = new App({ servers: node.url });
    const three = async (): Promise<unknown[]> => [await waitFor("go"), await waitFor("go"), await waitFor("go")];
    const body = async (id: string): Promise<void> => {
        await app.handle(id).signal("go", 7);
        throw new Error("no");
    };
    const [receive, send] = [app.task(randomUUID(), three), app.task(randomUUID(), body, { retries: 0 })];
    const receiver = await receive.start();
    const sending = async (): Promise<void> => {
        const sender = await send.start(receiver.id);
        await assert.rejects(sender.result());
        const [from = ""] = await journalKeys(node, sender.id);
        for (const options of [{}, { from }]) {
            await sender.retry(options);
            await assert.rejects(sender.result());
        }
    };
    await working(app, sending);
    for (const value of [8, 9]) await receiver.signal("go", value);
    await working(app, async () => {
        assert.deepEqual(await receiver.result(), [7, 7, 8]);
    });
});

test("a signal is sent though its run returns without waiting for it", async () => {
    const app = new App({ servers: node.url });
    const receiver = await app.task(randomUUID(), async () => waitFor("go")).start();
    await app.task(randomUUID(), () => void receiver.signal("go", 7)).start();
    await working(app, async () => {
        assert.equal(await receiver.result(), 7);
    });
});

test("a step whose write is answered late ends its race with a sleep as in a replay", async (context) => {
    const app = new App({ servers: node.url });
    const read = context.mock.method(HttpCluster.prototype, "journal");
    read.mock.mockImplementationOnce(async function (this: HttpCluster, id, number) {
        await pause(600);
        return await this.journal(id, number);
    });
    const step = app.task("step", async () => Promise.resolve("step"));
    const seen = await replayed(app, async () => Promise.race([sleep("200ms"), step()]));
    assert.deepEqual(seen, Array(3).fill(seen[0]));
});

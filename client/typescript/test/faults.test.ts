/** What workers, runs and streams do when something goes wrong, or is larger or longer than usual. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { setImmediate as turn, setTimeout as pause } from "node:timers/promises";

import { Api } from "../src/api.js";
import { Batch } from "../src/batch.js";
import { Order } from "../src/execution/order.js";
import { watch } from "../src/http/watch.js";
import { App, emit, signal, sleep, waitFor } from "../src/index.js";
import { working } from "./cluster.js";
import { gate } from "./gate.js";
import { serve } from "./server.js";

test("a worker that stops sends all results, also more than one call carries", async (context) => {
    const served = await serve(context, { clock: false });
    const [app, stop, all] = [new App({ servers: served.url }), new AbortController(), gate()];
    let begun = 0;
    const large = app.task("large", async () => {
        if ((begun += 1) === 10) {
            stop.abort();
            all.open();
        }
        await all.opened;
        return "x".repeat(1_000_000);
    });
    await large.startMany(Array<[]>(10).fill([]));
    await app.work({ signal: stop.signal, lease: "1h" });
    assert.deepEqual(
        served.engine.rows.map(({ state }) => state),
        Array(10).fill("succeeded"),
    );
});

for (const of of ["run", "step"]) {
    test(`a timeout of a month does not end a ${of} at once`, async () => {
        const app = new App();
        const long = app.task("long", async () => await pause(20, "done"), { timeout: "30d" });
        const outer = app.task("outer", async () => await long());
        assert.equal(await app.test({}, () => (of === "run" ? long : outer).run()), "done");
    });
}

test("a grace of a month lets a run end", async (context) => {
    const served = await serve(context, { clock: false });
    const [app, stop] = [new App({ servers: served.url }), new AbortController()];
    const task = app.task("long", async () => {
        stop.abort();
        await turn();
        await pause(20);
    });
    const { id } = await task.start();
    await app.work({ signal: stop.signal, grace: "30d" });
    assert.equal(served.engine.row(id).state, "succeeded");
});

test("a sleep of a month outside of a run does not end at once", () => {
    const code = `import("${new URL("../src/index.js", import.meta.url).href}").then(({ sleep }) => {
        sleep("30d").then(() => process.exit(1));
        setTimeout(() => process.exit(0), 20);
    })`;
    assert.equal(spawnSync(process.execPath, ["-e", code]).status, 0);
});

test("a stream whose node falls silent goes on at the next node", async (context) => {
    context.mock.timers.enable({ apis: ["Date"] });
    const api = new Api({ servers: [] });
    async function* silent(): AsyncGenerator<Buffer> {
        yield Buffer.from('id: 1\nevent: data\ndata: "a"\n\n');
        await heardFirst.opened;
        context.mock.timers.tick(60_000);
        throw new Error("silent for too long");
    }
    const heardFirst = gate();
    context.mock.method(api, "open", (_: string, headers: Record<string, string>) => {
        const rest = 'id: 2\nevent: data\ndata: "b"\n\nevent: end\n\n';
        return Promise.resolve(new Response(headers["last-event-id"] === "1" ? rest : silent()));
    });
    const heard = [];
    for await (const event of watch(api, "/")) {
        heard.push(event);
        heardFirst.open();
    }
    assert.deepEqual(heard, ["a", "b"]);
});

test("a stream that no node answers ends with the error", async (context) => {
    context.mock.timers.enable({ apis: ["Date"] });
    const api = new Api({ servers: [] });
    context.mock.method(api, "open", () => {
        context.mock.timers.tick(20_000);
        return Promise.reject(new Error("no node"));
    });
    await assert.rejects(watch(api, "/").next(), /no node/);
});

test("emitting what JSON cannot hold is an error of the run, not of the process", async () => {
    const app = new App();
    const run = app.task("run", async () => emit({ count: 1n }));
    await assert.rejects(app.test({}, run.run), /dead: TypeError.*BigInt/);
});

test("an item that cannot be measured is refused, and the rest of its batch goes", async () => {
    const size = (item: unknown): number => JSON.stringify(item).length;
    const batch = new Batch((items: unknown[]) => Promise.resolve(items), { calls: 1, items: 10, size });
    const [bad, good] = [batch.add(1n), batch.add(2)];
    await assert.rejects(bad, TypeError);
    assert.equal(await good, 2);
});

test("watchers get a value as it was when it was emitted", async () => {
    const app = new App();
    const run = app.task("run", async () => {
        for (const progress = { done: 0 }; progress.done < 3; progress.done += 1) await emit(progress);
    });
    const heard: unknown[] = [];
    await app.test({}, async () => {
        for await (const event of (await run.start()).stream()) if ("data" in event) heard.push(event.data);
    });
    assert.deepEqual(heard, [{ done: 0 }, { done: 1 }, { done: 2 }]);
});

test("a thrown value that has no text fails its run, not the process", async () => {
    const app = new App();
    const step = app.task("step", async () => Promise.reject(Object.assign(Object.create(null) as Error, { a: 7 })));
    const run = app.task("run", async () => step());
    for (const task of [step, run]) await assert.rejects(app.test({}, task.run), /dead: .*a: 7/);
});

test("a value that fails to load before its turn is no unhandled rejection", async () => {
    const order = new Order();
    await Promise.all([order.turn(1, pause(5)), order.turn(2, Promise.reject(new Error("expired")))]);
});

for (const of of ["step", "child", "started child"]) {
    test(`a replay that cannot load the result of a ${of} just now does not take it for a failure`, async (context) => {
        const served = await serve(context, { clock: true });
        let reads = 0;
        served.refuse = () => {
            const isFirst = served.calls.at(-1)?.startsWith("GET artifacts/") === true && (reads += 1) === 1;
            // The pause is longer than a call is repeated.
            return isFirst ? { code: "shed", retry_after_ms: 60_000 } : undefined;
        };
        const app = new App({ servers: served.url });
        const large = app.task("large", async () => Promise.resolve("x".repeat(2 << 20)));
        const lengths = new Set<number>();
        const run = app.task("run", async () => {
            const text = of === "step" ? large() : of === "child" ? large.run() : (await large.start()).result();
            lengths.add((await text.catch(() => "")).length);
            await sleep("1h");
        });
        await working(app, async () => {
            const row = served.engine.row((await run.start()).id);
            while (lengths.size === 0 || row.state !== "parked") await pause(5);
            served.engine.advance(served.engine.now + 3_600_000);
            await app.handle(row.id).result();
        });
        assert.deepEqual([...lengths], [2 << 20]);
    });
}

test("a caught failure is kept also if the next step returns a promise without being async", async () => {
    const app = new App();
    let [cards, attempts] = [0, 0];
    const card = app.task("card", async () => ((cards += 1) === 1 ? Promise.reject(new Error("no")) : "card"));
    const invoice = app.task("invoice", () => Promise.resolve("invoice"));
    const run = app.task("run", async () => {
        const paid = await card().catch(() => invoice());
        if ((attempts += 1) === 1) throw new Error("once more");
        return paid;
    });
    assert.equal(await app.test({}, run.run), "invoice");
});

test("a step that fails after its run's timeout is no unhandled rejection", async () => {
    const [app, called] = [new App(), gate()];
    const late = app.task("late", () => Promise.reject(new Error("too late")));
    const body = async (): Promise<void> => {
        while (!signal().aborted) await pause(5);
        called.open();
        await late();
    };
    await assert.rejects(app.test({}, app.task("run", body, { timeout: "10ms", retries: 0 }).run), /no result/);
    await called.opened;
    await turn();
});

test("a step that is done once is not begun again when the step around it is retried", async (context) => {
    const served = await serve(context, { clock: true });
    const [app, paying] = [new App({ servers: served.url }), gate()];
    let [payments, tries] = [0, 0];
    const slow = async (): Promise<void> => {
        paying.open();
        if ((payments += 1) === 1) await gate().opened;
    };
    const pay = app.task("pay", slow, { once: true });
    const check = async (): Promise<void> => {
        await paying.opened;
        if ((tries += 1) === 1) throw new Error("once more");
    };
    const order = app.task("order", async () => Promise.all([pay(), check()]), { retries: 1 });
    const run = app.task("run", async () => {
        return await Promise.race([waitFor("stop"), order().catch((error: unknown) => (error as Error).name)]);
    });
    await working(app, async () => {
        assert.deepEqual([await run.run(), payments], ["Unknown", 1]);
    });
});

/** Workers and runs while the cluster is away, or a proxy answers in its place. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { App, sleep } from "../src/index.js";
import { Heartbeat } from "../src/worker/heartbeat.js";
import { working } from "./cluster.js";
import { serve, type Served } from "./server.js";

/** Its pause is longer than a call is repeated. */
const OUTAGE = { code: "shed", retry_after_ms: 60_000 };

/** A server that refuses the first call which begins like this, and an App of it. */
async function refusing(
    context: TestContext,
    call: string,
    refusal: ReturnType<Served["refuse"]>,
): Promise<[App, Served]> {
    const served = await serve(context, { clock: true });
    let count = 0;
    served.refuse = () => (served.calls.at(-1)?.startsWith(call) === true && (count += 1) === 1 ? refusal : undefined);
    return [new App({ servers: served.url }), served];
}

test("a call is repeated after a proxy's 408", async (context) => {
    const [app] = await refusing(context, "POST jobs", 408);
    await app.task("task", () => 1).start();
});

for (const status of [401, 403, 404]) {
    for (const call of ["journal", "park", "ack"]) {
        test(`a proxy's ${status} to the call ${call} does not make the run dead`, async (context) => {
            const [app, served] = await refusing(context, `POST jobs/${call}`, status);
            const stop = new AbortController();
            const step = app.task("step", async () => Promise.resolve());
            const run = app.task("run", async () => {
                stop.abort();
                await (call === "park" ? sleep("1h") : step());
            });
            const { id } = await run.start();
            await app.work({ signal: stop.signal, queues: ["run"], lease: "1h", grace: "1h" });
            assert.ok(served.calls.includes(`POST jobs/${call}`));
            assert.notEqual(served.engine.row(id).state, "dead");
        });
    }
}

for (const [grace, state] of [
    ["1h", "succeeded"],
    ["0s", "leased"],
] as const) {
    test(`after minutes of outage a job with a long lease is ${state}, if the grace is ${grace}`, async (context) => {
        const served = await serve(context, { clock: false });
        const [app, stop] = [new App({ servers: served.url }), new AbortController()];
        context.mock.timers.enable({ apis: ["Date"] });
        served.refuse = (path) => {
            if (path !== "jobs/ack" || Date.now() > 120_000) return undefined;
            context.mock.timers.tick(60_000);
            return { code: "no_leader" };
        };
        const { id } = await app.task("task", stop.abort.bind(stop)).start();
        await app.work({ signal: stop.signal, lease: "1h", grace });
        assert.equal(served.engine.row(id).state, state);
    });
}

test("a worker with a backlog and a long lease ends with its grace while the cluster is away", async (context) => {
    const served = await serve(context, { clock: false });
    const [app, stop] = [new App({ servers: served.url }), new AbortController()];
    let asked = 0;
    served.refuse = (path) => {
        if (!path.endsWith("/lease") || (asked += 1) === 1) return undefined;
        stop.abort();
        return { code: "no_leader" };
    };
    const { id } = await app.task("task", () => 1).start();
    await app.work({ signal: stop.signal, lease: "1h", grace: "0s" });
    assert.equal(served.engine.row(id).state, "succeeded");
});

test("after an extend that gets no answer, the next one comes before the lease ends", async (context) => {
    const [leaseMs, asked] = [10_000, [] as number[]];
    const silent = createServer(() => asked.push(performance.now())).listen(0, "127.0.0.1");
    await once(silent, "listening");
    const servers = [`http://127.0.0.1:${(silent.address() as AddressInfo).port}`];
    const heartbeat = await Heartbeat.start({ access: { servers }, leaseMs }, () => undefined);
    context.after(async () => {
        await heartbeat.stop();
        silent.closeAllConnections();
        silent.close();
    });
    heartbeat.add({ id: "j0-1", lease_token: 1, timeoutMs: undefined });
    while (asked.length < 2) await pause(5);
    const [first = 0, second = Infinity] = asked;
    // A quarter of the lease was over before the first.
    assert.ok(second - first < 0.7 * leaseMs);
});

test("a worker keeps a pause that is longer than its lease, and serves other queues meanwhile", async (context) => {
    const call = "POST queues/limited/lease";
    const [app, served] = await refusing(context, call, { ...OUTAGE, retry_after_ms: 3_600_000 });
    app.task("limited", () => 1);
    const other = app.task("other", () => 1);
    await working(app, async () => {
        while (!served.calls.includes(call)) await pause(5);
        for (let count = 0; count < 3; count += 1) await other.run();
    });
    assert.equal(served.calls.filter((one) => one === call).length, 1);
});

for (const what of ["arguments", "result", "step's result", "child's arguments"]) {
    test(`an outage does not fail a run because of its large ${what}`, async (context) => {
        const [app] = await refusing(context, `${what === "arguments" ? "GET" : "PUT"} artifacts/`, OUTAGE);
        const text = (of: string): string => (of === what ? "x".repeat(1_100_000) : "");
        const step = app.task("step", async () => Promise.resolve(text("step's result")), { once: true });
        const child = app.task("child", (given: string) => given.length);
        const body = async (given: string): Promise<[number, string]> => {
            return [
                given.length + (await step()).length + (await child.run(text("child's arguments"))),
                text("result"),
            ];
        };
        const run = app.task("run", body, { retries: 0 });
        await working(app, async () => {
            const [length, result] = await run.run(text("arguments"));
            assert.equal(length + result.length, 1_100_000);
        });
    });
}

test("a large value that is damaged uses up the attempts of its run", async (context) => {
    const [app] = await refusing(context, "GET artifacts/", { ...OUTAGE, code: "internal" });
    const child = app.task("child", () => "x".repeat(1_100_000));
    const run = app.task("run", async () => (await child.run().catch(() => "")).length, { retries: 0 });
    await working(app, () => assert.rejects(run.run(), /dead: .*internal/));
});

test("a sleep that is not yet over at the server does not park a run whose step is being written", async (context) => {
    const served = await serve(context, { clock: false });
    const app = new App({ servers: served.url });
    const step = app.task("step", async () => Promise.resolve());
    const run = app.task("run", async () => Promise.race([sleep("20ms"), step()]));
    const row = served.engine.row((await run.start()).id);
    row.waits = [{ key: "sleep:20ms", until: 20 }];
    served.refuse = (path) => (path === "jobs/journal" && row.waits.length === 1 ? { code: "no_leader" } : undefined);
    const park = context.mock.method(served.engine, "park");
    await working(app, async () => {
        while (park.mock.callCount() === 0) await pause(5);
        assert.equal(park.mock.calls[0]?.result?.parked, false);
    });
});

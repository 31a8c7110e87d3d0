/** What the test kit finds, and how schemas check what goes in and out. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, get, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";

import { App, ask, type RunFailed, type Schema, sleep, waitFor } from "../src/index.js";

test("a replay finds a step whose arguments differ each time, and a key mends it", async () => {
    const app = new App();
    let time = 0;
    const step = app.task("step", async (at: number) => Promise.resolve(at));
    const wrong = app.task("wrong", async () => step((time += 1)));
    const right = app.task("right", async () => step.options({ key: "now" })((time += 1)));
    const body = async (): Promise<void> => {
        await assert.rejects(wrong.run(), /the run has done step:\w{16}, and did not call it again/);
        assert.equal(typeof (await right.run()), "number");
    };
    await app.test({}, body, { replay: true });
});

test("a test that waits for what nobody sends hears what it is", async () => {
    const app = new App();
    const run = app.task("run", async () => waitFor("godot"));
    await app.test({}, async () => {
        await assert.rejects(run.run(), /nothing more will happen: run \(test-1\) waits for signal:godot/);
    });
});

test("a run that did something untold beside a wait is woken", async () => {
    const app = new App();
    const { promise: untold, resolve: end }: PromiseWithResolvers<void> = Promise.withResolvers();
    const step = app.task("step", async () => Promise.resolve("done"));
    const run = app.task("run", async () => Promise.race([untold.then(() => step()), waitFor("never")]));
    const warned = new Promise<Error>((warning) => process.once("warning", warning));
    await app.test({}, async () => {
        const started = await run.start();
        // Time goes on once the run is parked.
        await sleep("1s");
        end();
        assert.equal(await started.result(), "done");
        assert.match((await warned).message, /run test-1 went on while it was parked/);
    });
});

test("a run is not parked while it requests something beside a wait", async (context) => {
    const server = createServer((request, response) => {
        if (request.url === "/broken") {
            setTimeout(() => request.socket.destroy(), 50);
            return;
        }
        response.write("te");
        setTimeout(() => response.end("a"), 50);
    });
    await new Promise<void>((listening) => server.listen(0, "127.0.0.1", listening));
    context.after(() => server.close());
    const { port } = server.address() as AddressInfo;
    const url = `http://127.0.0.1:${port}`;
    const requests: Record<string, () => Promise<string>> = {
        fetch: async () => (await fetch(url)).text(),
        http: async () => text((await once(get(url), "response"))[0] as IncomingMessage),
        broken: async () => fetch(`${url}/broken`).then(String, () => "no tea"),
    };
    const app = new App();
    let begun = 0;
    const step = app.task("step", async (what: string) => Promise.resolve(what));
    const run = app.task("run", async (how: string) => {
        begun += 1;
        return await Promise.race([requests[how]?.().then(step), waitFor("never")]);
    });
    await app.test({}, async () => {
        const answers = [await run.run("fetch"), await run.run("http"), await run.run("broken")];
        assert.deepEqual(answers, ["tea", "tea", "no tea"]);
    });
    assert.equal(begun, 3);
});

test("runs can be retried from an entry of their journal on", async () => {
    const app = new App();
    let price = 1;
    const look = app.task("look", async (what: string) => Promise.resolve(`${what} ${price}`));
    const run = app.task("run", async () => {
        const seen = [await look.options({ key: "tea" })("tea"), await look.options({ key: "cake" })("cake")];
        if (price < 3) throw new Error(seen.join());
        return seen;
    });
    await app.test({}, async () => {
        const started = await run.start();
        await assert.rejects(started.result(), /tea 1,cake 1/);
        price = 3;
        await started.retry({ from: "cake" });
        assert.deepEqual(await started.result(), ["tea 1", "cake 3"]);
    });
});

test("a plain call of a task that a test replaced is replaced as well", async () => {
    const app = new App();
    const llm = app.task("llm", async (prompt: string) => Promise.resolve(prompt));
    await app.test({ llm: () => "played" }, async () => {
        assert.equal(await llm("x"), "played");
    });
    await assert.rejects(
        app.test({ other: () => 1 }, () => llm("x")),
        /there is no task "other" to replace/,
    );
});

/** A schema as zod, valibot and arktype make them: dates, also as JSON has them. */
const date: Schema<string | Date, Date> = {
    "~standard": {
        version: 1,
        vendor: "test",
        validate: (value) => {
            const time = new Date(value as string);
            return Number.isNaN(time.getTime()) ? { issues: [{ message: "no date", path: ["at"] }] } : { value: time };
        },
    },
};

test("schemas check what goes into a task and what comes out, and make values of JSON", async () => {
    const app = new App();
    const next = app.task("next", (day) => new Date(day.getTime() + 86_400_000), { input: date, output: date });
    assert.equal(next("2026-01-01").getUTCDate(), 2);
    assert.throws(() => next("soon"), /the argument of next does not fit its schema: at: no date/);
    const run = app.task("run", async () => {
        const day = await ask("when", { schema: date });
        return day === undefined ? "never" : next(day).getTime();
    });
    await app.test({}, async () => {
        assert.equal((await next.run("2026-01-01")).getUTCDate(), 2);
        await assert.rejects(next.start("soon"), /no date/);
        const started = await run.start();
        await started.answer("when", "2026-01-01");
        assert.equal(await started.result(), Date.UTC(2026, 0, 2));
        await assert.rejects((await run.start()).result(), /nothing more will happen/);
    });
});

test("a result that does not fit its schema fails the attempt, and the next one may fit", async () => {
    const app = new App();
    const answers = ["nonsense", "2026-01-01"];
    const llm = app.task("llm", async () => Promise.resolve(answers.shift() as unknown as Date), {
        output: date,
        retries: 1,
    });
    const run = app.task("run", async () => (await llm()).getUTCFullYear());
    await app.test({}, async () => {
        assert.equal(await run.run(), 2026);
    });
    const wrong = app.task("wrong", async () => Promise.resolve("x" as unknown as Date), { output: date, retries: 0 });
    await app.test({}, async () => {
        await assert.rejects(wrong.run(), (error: RunFailed) =>
            error.detail.includes("the result of wrong does not fit"),
        );
    });
});

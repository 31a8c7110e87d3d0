/** Run keys and links, in the test kit and at a real node, and workflows at that node. */

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { App, ask, type BravoError, emit, type OpenQuestion, type RunFailed, waitFor } from "../src/index.js";
import { dev, ended, working } from "./cluster.js";

const node = await dev();
const servers = node.url;

after(() => ended(node.process, "SIGKILL"));

async function asked(app: App, name: string): Promise<OpenQuestion> {
    for (;;) {
        const found = (await app.questions()).find((question) => question.name === name);
        if (found !== undefined) return found;
        await pause(10);
    }
}

for (const isReal of [false, true]) {
    const anywhere = (app: App, body: () => Promise<void>): Promise<void> =>
        isReal ? working(app, body) : app.test({}, body);

    test(`a run key gives the same run after its end, and a unique key does not; real: ${isReal}`, async () => {
        const app = new App({ servers });
        const invoice = app.task("invoice", (number: number) => number);
        const clerk = app.task("clerk", async () => invoice.options({ runKey: "a" }).run(3));
        await anywhere(app, async () => {
            const [kept, unique] = [invoice.options({ runKey: "a" }), invoice.options({ uniqueKey: "b" })];
            assert.deepEqual([await kept.run(1), await kept.run(2), await clerk.run()], [1, 1, 1]);
            assert.deepEqual([await unique.run(1), await unique.run(2)], [1, 2]);
        });
        assert.throws(() => invoice.options({ runKey: "a", uniqueKey: "a" }), /not both/);
    });

    test(`an open question has a link, and so has a stream; real: ${isReal}`, async () => {
        const app = new App({ servers, project: "links" });
        const linked = app.task("linked", async () => {
            await emit("hello");
            return await ask("sure", { title: "Sure?", schema: { type: "boolean" } });
        });
        await anywhere(app, async () => {
            const run = await linked.start();
            await asked(app, "sure");
            assert.equal((await app.questions({ project: "links" })).length, 1);
            assert.deepEqual(await app.questions({ project: "nobody" }), []);
            await assert.rejects(run.answerLink("other"), /not_found/);
            const [page, stream] = [await run.answerLink("sure", { ttl: "1h" }), await run.streamLink()];
            assert.ok(page.expiresAt && stream.expiresAt && stream.expiresAt < page.expiresAt);
            if (isReal) await assert.rejects(run.answer("sure", "perhaps"), /invalid_argument/);
            if (isReal) assert.match(await (await fetch(page.url)).text(), /Sure\?/);
            await run.answer("sure", true);
            assert.equal(await run.result(), true);
            if (isReal) assert.match(await (await fetch(stream.url)).text(), /hello/);
        });
    });
}

test("a run starts one with an order key from a step of any name, in its own project", async () => {
    const app = new App({ servers });
    const last = app.task("last", () => null);
    const starts = app.task("starts", async () => (await last.options({ orderKey: "row" }).start()).id);
    const tea = async (): Promise<string> => starts.options({ key: "茶" })();
    app.task("tea", tea);
    await working(app, async () => {
        const id = await new App({ servers, project: "shop" }).task("tea", tea).run();
        const job = (await (await fetch(`${servers}/api/v1/jobs/${id}`)).json()) as { project_id: string };
        assert.equal(job.project_id, "shop");
    });
});

test("a registered task does in a workflow all that a run does", async () => {
    const app = new App({ servers });
    const calls: string[] = [];
    const sketch = app.task("sketch", async (topic: string) => Promise.resolve((calls.push(topic), `on ${topic}`)));
    const chapter = app.task("chapter", (number: number) => number);
    const novel = app.task("novel", async ({ topic }: { topic: string }) => {
        return [await sketch(topic), await ask("title"), ...(await Promise.all([chapter.run(1), chapter.run(2)]))];
    });
    const publisher = app.task("publisher", async () => app.workflow("novel").run({ topic: "rice" }));
    await novel.register({ parameters: { type: "object" } });
    await working(app, async () => {
        const workflow = await app.workflow("novel").start({ topic: "tea" });
        await (await asked(app, "title")).run.answer("title", "Tea");
        assert.deepEqual(await workflow.result(), { novel: ["on tea", "Tea", 1, 2] });
        const run = await publisher.start();
        await (await asked(app, "title")).run.answer("title", "Rice");
        assert.deepEqual(await run.result(), { novel: ["on rice", "Rice", 1, 2] });
    });
    assert.deepEqual(calls, ["tea", "rice"]);
});

test("a run gets of a workflow what a program gets", async () => {
    const app = new App({ servers, project: "shop" });
    app.task("letters", ({ count }: { count: number }) => "x".repeat(count));
    const tasks = [
        { id: "write", queue: "letters", input: "{{ input }}", max_attempts: 1 },
        { id: "never", queue: "letters", when: "false" },
    ];
    const post = app.workflow<{ write: string }>("post", { tasks });
    const outcomes = app.task("outcomes", async () => [
        await post.run({ count: 2 }),
        (await post.run({ count: 2_000_000 })).write.length,
        await post.run({ count: -1 }).catch((error: unknown) => (error as RunFailed).code),
        await app
            .workflow("no-such-template")
            .run()
            .catch((error: unknown) => (error as BravoError).detail.includes("no-such-template")),
    ]);
    await working(app, async () => {
        const expected = [{ write: "xx", never: null }, 2_000_000, "failed", true];
        assert.deepEqual(await outcomes(), expected);
        assert.deepEqual(await outcomes.run(), expected);
    });
});

test("a cancel goes down to a workflow", async () => {
    const app = new App({ servers });
    const began = new AbortController();
    app.task("guard", async () => {
        began.abort();
        await waitFor("never");
    });
    const watch = app.workflow("watch", { tasks: [{ id: "guard", queue: "guard" }] });
    const castle = app.task("castle", async () => watch.run());
    await working(app, async () => {
        const run = await castle.start();
        while (!began.signal.aborted) await pause(10);
        await run.cancel();
        const cancelled = async (): Promise<string> =>
            (await fetch(`${servers}/api/v1/workflows?status=cancelled`)).text();
        while (!(await cancelled()).includes('"watch"')) await pause(20);
    });
});

test("a workflow takes signals and a cancel by its handle", async () => {
    const payment = new App({ servers }).workflow("payment", { tasks: [{ id: "paid", wait_signal: "paid" }] });
    const [paid, unpaid] = [await payment.start(), await payment.start()];
    await paid.signal("paid", 12);
    assert.deepEqual(await paid.result(), { paid: 12 });
    await Promise.all([paid.cancel(), unpaid.cancel()]);
    await assert.rejects(unpaid.result(), (error: RunFailed) => error.code === "cancelled");
});

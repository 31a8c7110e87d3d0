/** Signals, inputs of workflows and bytes beyond what the cluster has room for, and steps that fall silent. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import type { Cluster } from "../src/cluster.js";
import { App, ask, emit, RetryLater, waitFor } from "../src/index.js";
import { whole } from "../src/large.js";
import { dev, ended, type Node, working } from "./cluster.js";

const LARGE = "é".repeat(600_000);
let node: Node;

before(async () => {
    node = await dev();
    process.env.BRAVO_SERVER = node.url;
});
after(() => ended(node.process, "SIGKILL"));

async function send(method: string, path: string, body: string | Uint8Array<ArrayBuffer>): Promise<unknown> {
    const headers = { "content-type": "application/json" };
    const answer = await fetch(`${node.url}/api/v1/${path}`, { method, headers, body });
    assert.ok(answer.ok);
    return await answer.json();
}

test("a large signal reaches its run, and a name of something else stays one", async () => {
    const app = new App({ project: "large" });
    const listen = app.task("listen", async () => [await ask("text"), await waitFor("other")]);
    const other = { $artifact: { path: "runs/secret", version: 1 } };
    await send("PUT", "artifacts/large/runs/secret", "1");
    await working(app, async () => {
        const run = await listen.start();
        await run.answer("text", LARGE);
        await run.signal("other", other);
        assert.deepEqual(await run.result(), [LARGE, other]);
    });
});

test("expressions read the small members of large values, and hand on the others", async () => {
    const app = new App({ project: "large" });
    app.task("joined", (...texts: string[]) => texts.join(""));
    const join = { id: "join", queue: "joined", when: "input.go", input: ["{{ input.text }}", "!"] };
    const input = ["{{ tasks.join.result }}", "{{ tasks.more.result.text }}"];
    const again = { id: "again", queue: "joined", depends_on: ["join", "more"], when: "tasks.more.result.go", input };
    const workflow = app.workflow("large", { tasks: [join, { id: "more", wait_signal: "more" }, again] });
    const value = { go: true, text: LARGE };
    const joining = app.task("joining", async () => await app.workflow("large", { tasks: [join] }).run(value));
    await working(app, async () => {
        const started = await workflow.start(value);
        await started.signal("more", value);
        assert.deepEqual(await started.result(), { join: `${LARGE}!`, more: value, again: `${LARGE}!${LARGE}` });
        assert.deepEqual(await joining.run(), { join: `${LARGE}!` });
    });
});

test("a function that stands for a workflow gets its large input", async () => {
    const app = new App();
    const workflows = { count: ({ text }: { text: string }) => ({ count: text.length }) };
    const body = async (): Promise<void> => {
        assert.deepEqual(await app.workflow("count").run({ text: LARGE }), { count: LARGE.length });
    };
    await app.test({}, body, { workflows });
});

test("large bytes of another language are the one argument", async () => {
    const app = new App();
    const content = Buffer.alloc(1_100_000, 0xff);
    const got = new Promise((resolve) => app.task("bytes", resolve));
    await send("PUT", "artifacts/default/arguments/bytes", content);
    const payload = { $artifact: { path: "arguments/bytes", version: 1, bytes: true } };
    await send("POST", "jobs", JSON.stringify({ queue: "bytes", payload }));
    await working(app, async () => {
        assert.deepEqual(await got, content);
    });
});

test("an attempt that emits nothing resets what the one before it emitted", async () => {
    const app = new App();
    const parts = ["te"];
    const cutOff = app.task("cut-off", async () => {
        if (parts.length === 0) return;
        await emit(parts.pop());
        throw new RetryLater("1ms");
    });
    const drafting = app.task("drafting", async () => {
        await cutOff();
    });
    await working(app, async () => {
        const resets = await Array.fromAsync((await drafting.start()).stream(), (event) => "reset" in event);
        assert.deepEqual(resets, [true, false, true]);
    });
});

test("a name of what no library keeps is not read", async () => {
    const cluster = { load: () => Promise.reject(new Error("it was read")) } as unknown as Cluster;
    for (const path of ["secret", "runs/../../other/secret"]) {
        const name = { $artifact: { path, version: 1 } };
        assert.deepEqual(await whole(cluster, "default", name), name);
        assert.deepEqual(await whole(cluster, "default", [name], true), [name]);
    }
});

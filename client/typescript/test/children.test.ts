/** Runs that runs start, without a server. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { App, type RunFailed, sleep, waitFor } from "../src/index.js";

test("the failure of a child is its parent's to catch", async () => {
    const app = new App();
    const child = app.task("child", (): never => {
        throw new TypeError("too hard");
    });
    const parent = app.task("parent", async () => {
        const [result] = await Promise.allSettled([child.run()]);
        await sleep("1h");
        return result.status === "rejected" && (result.reason as RunFailed).code;
    });
    const careless = app.task("careless", async () => child.run());
    await app.test({}, async () => {
        assert.equal(await parent.run(), "dead");
        await assert.rejects(careless.run(), /TypeError: too hard/);
    });
});

test("a run that only started others can wait for them later, and starts none twice", async () => {
    const app = new App();
    const seen: number[] = [];
    const child = app.task("child", async (number: number) => {
        await sleep("1h");
        seen.push(number);
        return number;
    });
    const parent = app.task("parent", async () => {
        const runs = [await child.start(1), ...(await child.startMany([[2], [3]]))];
        await sleep("1m");
        return await Promise.all(runs.map((run) => run.result()));
    });
    await app.test(
        {},
        async () => {
            assert.deepEqual(await parent.run(), [1, 2, 3]);
        },
        { replay: true },
    );
    assert.deepEqual(seen.sort(), [1, 2, 3]);
});

test("a child that was only started and has ended is no other way in a replay", async () => {
    const app = new App();
    const child = app.task("child", () => null);
    const parent = app.task("parent", async () => {
        await child.start();
        await sleep("1h");
        await sleep("1h");
    });
    await app.test({}, () => parent.run(), { replay: true });
});

test("a cancel reaches the children that are waited for, and not those that were only started", async () => {
    const app = new App();
    const ended: string[] = [];
    const child = app.task("child", async (name: string) => {
        await sleep("2h");
        ended.push(name);
    });
    const parent = app.task("parent", async () => {
        await child.start("started");
        await child.run("waited for");
    });
    await app.test({}, async () => {
        const run = await parent.start();
        await sleep("1h");
        await run.cancel();
        await sleep("1d");
    });
    assert.deepEqual(ended, ["started"]);
});

test("what a run does to other runs is done once", async () => {
    const app = new App();
    const seen: unknown[] = [];
    const other = app.task("other", async () => {
        seen.push(await waitFor("hello"));
        seen.push(await waitFor("hello", { timeout: "2h" }));
    });
    const parent = app.task("parent", async () => {
        const run = await other.options({ uniqueKey: "only" }).start();
        await run.signal("hello", "there");
        await sleep("1h");
        await run.result();
        return run.id;
    });
    await app.test(
        {},
        async () => {
            assert.match(await parent.run(), /^test-/);
        },
        { replay: true },
    );
    assert.deepEqual(seen.slice(-2), ["there", undefined]);
});

test("a child that ended while a step worked wins the race against it, in a replay too", async () => {
    const app = new App();
    const winners: string[] = [];
    const { promise: ended, resolve: end }: PromiseWithResolvers<void> = Promise.withResolvers();
    const child = app.task("child", () => {
        // The step ends when the child has.
        setImmediate(() => setImmediate(end));
        return "child";
    });
    const slow = app.task("slow", async () => ended.then(() => "step"));
    const parent = app.task("parent", async () => {
        winners.push(await Promise.race([slow(), child.run()]));
        await sleep("1h");
    });
    await app.test({}, () => parent.run());
    assert.deepEqual(winners, ["child", "child"]);
});

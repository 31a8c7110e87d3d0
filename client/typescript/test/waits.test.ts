/** What runs wait for, without a server. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { App, ask, BravoError, Cancelled, emit, type RunFailed, signal, sleep, waitFor } from "../src/index.js";

test("an answer is what was answered, and nothing once the time is over", async () => {
    const app = new App();
    const run = app.task("run", async () => {
        const answers = [await ask("first"), await ask("second", { timeout: "7d" })];
        return answers.map((answer) => (answer === undefined ? "late" : answer));
    });
    await app.test({}, async () => {
        const started = await run.start();
        await started.answer("first", null);
        assert.deepEqual(await started.result(), [null, "late"]);
    });
});

test("a question is answered once", async () => {
    const app = new App();
    const run = app.task("run", async () => [await ask("sure"), await waitFor("end")]);
    await app.test({}, async () => {
        const started = await run.start();
        await started.answer("sure", 1);
        await sleep("1s");
        await assert.rejects(started.answer("sure", 2), (error: BravoError) => error.code === "conflict");
        await started.signal("end");
        assert.deepEqual(await started.result(), [1, null]);
    });
});

test("an inbox has what people are asked, and answers it", async () => {
    const app = new App();
    const run = app.task("run", async () => ask("sure", { title: "Sure?", data: 7, schema: { type: "boolean" } }));
    await app.test({}, async () => {
        const started = await run.start();
        await sleep("1s");
        const [question, ...others] = await app.questions();
        assert.deepEqual([question?.run.id, question?.name, others], [started.id, "sure", []]);
        assert.deepEqual([question?.title, question?.data, question?.schema], ["Sure?", 7, { type: "boolean" }]);
        await question?.run.answer(question.name, true);
        assert.deepEqual([await app.handle(started.id).result(), await app.questions()], [true, []]);
    });
});

test("signals are kept, and taken in order", async () => {
    const app = new App();
    const run = app.task("run", async () => {
        const seen = [];
        while (seen.at(-1) !== "end") seen.push(await waitFor("next"));
        return seen;
    });
    await app.test({}, async () => {
        const started = await run.start();
        for (const value of ["a", "b", "end"]) await started.signal("next", value);
        assert.deepEqual(await started.result(), ["a", "b", "end"]);
    });
});

test("a sleep ends beside a step that works on", async () => {
    const app = new App();
    const endless = app.task("endless", async () => sleep("365d"));
    const run = app.task("run", async () =>
        Promise.race([endless().then(() => "done"), sleep("5m").then(() => "enough")]),
    );
    await app.test({}, async () => {
        assert.equal(await run.run(), "enough");
    });
});

test("a signal ends the wait for a step that works on, and the step hears of it", async () => {
    const app = new App();
    const stopped: string[] = [];
    const write = app.task("write", async () => {
        const told = signal();
        return new Promise<string>(() => {
            told.addEventListener("abort", () => stopped.push("stopped"));
        });
    });
    const chat = app.task("chat", async () => Promise.race([write(), waitFor("stop")]));
    await app.test({}, async () => {
        const run = await chat.start();
        await run.signal("stop", "enough");
        assert.equal(await run.result(), "enough");
    });
    assert.deepEqual(stopped, ["stopped"]);
});

test("only a run can wait for an answer", async () => {
    await assert.rejects(ask("anybody"), /only the code of a run can wait for "ask:anybody"/);
});

test("a cancelled run that waits just ends", async () => {
    const app = new App();
    const run = app.task("run", async () => waitFor("never"));
    await app.test({}, async () => {
        const started = await run.start();
        await sleep("1h");
        await started.cancel();
        await assert.rejects(started.result(), (error: RunFailed) => error.code === "cancelled");
    });
});

test("a cancelled run cleans up, if its task does so, and may wait meanwhile", async () => {
    const app = new App();
    const seen: string[] = [];
    const release = app.task("release", async (room: number) => Promise.resolve(seen.push(`released ${room}`)));
    const trip = app.task(
        "trip",
        async () => {
            try {
                await ask("confirm");
            } catch (error) {
                assert.ok(error instanceof Cancelled);
                await sleep("1h");
                await release(7);
                throw error;
            }
        },
        { cleansUp: true },
    );
    for (const replay of [false, true]) {
        const body = async (): Promise<void> => {
            const started = await trip.start();
            await sleep("1h");
            await started.cancel();
            await assert.rejects(started.result(), (error: RunFailed) => error.code === "cancelled");
        };
        await app.test({}, body, { replay });
    }
    assert.deepEqual(seen, ["released 7", "released 7"]);
});

test("who watches a run hears what its steps say, and when one begins anew", async () => {
    const app = new App();
    let tries = 0;
    const write = app.task(
        "write",
        async () => {
            await emit("tea ");
            if ((tries += 1) === 1) throw new Error("a stutter");
            await emit({ and: "cake" });
        },
        { retries: 1 },
    );
    const run = app.task("run", async () => write());
    await app.test({}, async () => {
        const events = (await run.start()).stream();
        const heard = await Array.fromAsync(events, (event) => ("data" in event ? event.data : "reset"));
        assert.deepEqual(heard, ["reset", "tea ", "reset", "tea ", { and: "cake" }]);
    });
});

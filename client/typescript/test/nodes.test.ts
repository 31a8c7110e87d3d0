/** A cluster that loses a node. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { App } from "../src/index.js";
import { ended, folder, three } from "./cluster.js";

test("runs are started and done while a node is lost", async () => {
    const nodes = await three(folder());
    const app = new App({ servers: nodes.map(({ url }) => url) });
    const next = app.task("next", (number: number) => number + 1, { retries: 50 });
    const stop = new AbortController();
    const working = app.work({ signal: stop.signal, lease: "5s" });
    try {
        assert.equal(await next.run(1), 2);
        const [first] = nodes;
        const runs = await next.startMany(Array.from({ length: 50 }, (_, number): [number] => [number]));
        if (first) await ended(first.process, "SIGKILL");
        const more = await Promise.all(Array.from({ length: 50 }, (_, number) => next.start(50 + number)));
        const results = await Promise.all([...runs, ...more].map((run) => run.result()));
        assert.deepEqual(
            results,
            Array.from({ length: 100 }, (_, number) => number + 1),
        );
    } finally {
        stop.abort();
        await working;
        await Promise.all(nodes.map((node) => ended(node.process, "SIGKILL")));
    }
});

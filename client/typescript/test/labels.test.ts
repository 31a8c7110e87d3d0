/** Runs that are pinned to workers. */

import assert from "node:assert/strict";
import { after, test } from "node:test";

import { App } from "../src/index.js";
import { dev, ended, working } from "./cluster.js";

const node = await dev();
process.env.BRAVO_SERVER = node.url;
after(() => ended(node.process, "SIGKILL"));

test("a run with requirements goes only to a worker with these labels", async () => {
    const app = new App();
    const done: string[] = [];
    const pinned = app.task("pinned", (version: string) => done.push(version));
    const body = async (): Promise<void> => {
        await pinned.options({ requirements: { version: "1" } }).start("1");
        await pinned.options({ requirements: { version: "2" } }).run("2");
    };
    await working(app, body, { labels: { version: "2" } });
    assert.deepEqual(done, ["2"]);
});

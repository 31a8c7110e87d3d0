/** The README's example, which test.sh has written to greet.ts. Node runs it as it is, with its types. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { dev, ended, program } from "./cluster.js";

const GREET = "../../test/greet.ts";

test("the README's example works as printed", async () => {
    const node = await dev();
    process.env.BRAVO_SERVER = node.url;
    const [worker, caller] = [program(GREET, "worker"), program(GREET)];
    try {
        for (const line of ["hello ann\n", "hello bob\n", "hello eve\n"]) await caller.said(line);
        await ended(worker.child, "SIGTERM");
        assert.equal(worker.child.exitCode, 0);
    } finally {
        worker.child.kill();
        caller.child.kill();
        await ended(node.process, "SIGTERM");
    }
});

/** Which node gets the next call. */

import assert from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test, type TestContext } from "node:test";

import { Api } from "../src/api.js";
import { Nodes } from "../src/nodes.js";

const [A, B, C] = ["http://a:1", "https://B:1", "http://c:1"] as const;

/** Calls at three nodes, with a clock of their own. */
class Calls {
    now = 0;
    readonly nodes = new Nodes([A, B, C], () => this.now);

    hear(leaders: string[], times: number, apartMs = 10): string {
        for (const leader of Array.from({ length: times }, () => leaders).flat()) {
            this.now += apartMs;
            this.nodes.note(leader);
        }
        return this.nodes.server;
    }
}

test("calls move only to a listed node that does all of much work", (context) => {
    context.mock.method(Math, "random", () => 0);
    assert.equal(new Calls().hear(["b:1"], 31), A);
    assert.equal(new Calls().hear(["b:1"], 32), B);
    assert.equal(new Calls().hear(["b:1"], 99, 1_000), A);
    for (const leaders of [["b:1", "c:1"], ["b:1", "b:1", ""], ["b:11"], [""]]) {
        assert.equal(new Calls().hear(leaders, 99), A);
    }
});

test("a leader that failed is left alone for a while", (context) => {
    context.mock.method(Math, "random", () => 0);
    const calls = new Calls();
    calls.nodes.moveOn();
    assert.equal(calls.hear(["a:1"], 2_900), B);
    assert.equal(calls.hear(["a:1"], 200), A);
});

/** The address of a server that answers with its name, and at some paths with a leader. */
async function serve(context: TestContext, name: string, leaders: Record<string, string>): Promise<string> {
    const server = createServer((request, response) => {
        const leader = leaders[request.url ?? ""];
        response.writeHead(200, leader === undefined ? {} : { "x-leader": leader }).end(JSON.stringify(name));
    });
    await new Promise<void>((listening) => server.listen(0, "127.0.0.1", listening));
    context.after(() => {
        server.closeAllConnections();
        server.close();
    });
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

for (const path of ["/api/v1/jobs", "/api/v1/queues/q/lease"]) {
    test(`the leader is followed that answers of ${path} name`, async (context) => {
        context.mock.method(Math, "random", () => 0);
        context.mock.method(performance, "now", () => 0);
        const leader = await serve(context, "leader", {});
        const follower = await serve(context, "follower", { [path]: leader });
        const api = new Api({ servers: [`http://${follower}`, `http://${leader}`] });
        for (let call = 0; call < 32; call += 1) {
            assert.equal(await api.post("/api/v1/workflows", {}), "follower");
            assert.equal(await api.post(path, {}), "follower");
        }
        assert.equal(await api.post(path, {}), "leader");
    });
}

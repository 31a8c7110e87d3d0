/** The present span goes with what is started, and is the present one where that is done. */

import assert from "node:assert/strict";
import { after, test } from "node:test";

import { context, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";

import type { NewWorkflow } from "../src/cluster.js";
import { App, BravoError } from "../src/index.js";
import { TraceState } from "../src/tracestate.js";
import { started } from "../src/tracing.js";
import { dev, ended } from "./cluster.js";

const TRACE = "4bf92f3577b34da6a3ce929d0e0e4736";
const [SPAN, OTHER] = ["00f067aa0ba902b7", "00f067aa0ba902b8"];
const PARENT = `00-${TRACE}-${SPAN}-01`;

context.setGlobalContextManager(new AsyncLocalStorageContextManager());
const node = await dev();
process.env.BRAVO_SERVER = node.url;
const app = new App();

function inSpan<T>(spanId: string, code: () => T): T {
    const span = { traceId: TRACE, spanId, traceFlags: 1, traceState: new TraceState("vendor=x") };
    return context.with(trace.setSpanContext(context.active(), span), code);
}

function seen(): unknown[] {
    const span = trace.getSpanContext(context.active());
    return span ? [span.traceId, span.spanId, span.traceFlags, span.isRemote, span.traceState?.serialize()] : [];
}

async function metadata(id: string): Promise<unknown> {
    return ((await (await fetch(`${node.url}/api/v1/jobs/${id}`)).json()) as { metadata: unknown }).metadata;
}

const plain = app.task("plain", seen);
const parent = app.task("parent", async () => [await plain.run(), seen()]);
const starter = app.task("starter", async () => {
    return (await inSpan(OTHER, () => plain.options({ orderKey: "key" }).start())).id;
});
const done = new AbortController();
const working = app.work({ signal: done.signal });

after(async () => {
    done.abort();
    await working;
    await ended(node.process, "SIGTERM");
});

test("functions of jobs, children and workflows run in the span of the caller", async () => {
    const expected = [TRACE, SPAN, 1, true, "vendor=x"];
    assert.deepEqual(await inSpan(SPAN, () => parent.run()), [expected, expected]);
    const workflow = app.workflow("traced", { tasks: [{ id: "one", queue: "plain" }] });
    assert.deepEqual(await inSpan(SPAN, () => workflow.run()), { one: expected });
    assert.deepEqual(await plain.run(), []);
});

test("the span joins the metadata unless that names one", async () => {
    const joined = await inSpan(SPAN, () => plain.options({ metadata: { a: 1 } }).start());
    assert.deepEqual(await metadata(joined.id), { a: 1, traceparent: PARENT, tracestate: "vendor=x" });
    const named = await inSpan(SPAN, () => plain.options({ metadata: { traceparent: "own" } }).start());
    assert.deepEqual(await metadata(named.id), { traceparent: "own" });
    assert.deepEqual(await named.result(), []);
    const full = { text: "x".repeat(16_350) };
    assert.deepEqual(await metadata((await inSpan(SPAN, () => plain.options({ metadata: full }).start())).id), full);
});

test("a start that a replay may repeat names the span of its run", async () => {
    const id = await inSpan(SPAN, () => starter.run());
    assert.deepEqual(await metadata(id), { traceparent: PARENT, tracestate: "vendor=x" });
});

test("a cluster whose workflows have no metadata starts them without the span", async () => {
    const refusal = new BravoError("conflict", "not every node knows this yet");
    const workflow = (asked: NewWorkflow): Promise<string> =>
        asked.metadata ? Promise.reject(refusal) : Promise.resolve("w0-1");
    assert.equal(await inSpan(SPAN, () => started({ workflow }, { name: "old" })), "w0-1");
});

test("a workflow has the span beside its own metadata", async () => {
    const own = { attributes: { order: 4711 } };
    const workflow = app.workflow("found", { tasks: [{ id: "one", timer_ms: 1 }] }).options({ metadata: own });
    const { id } = await inSpan(SPAN, () => workflow.start());
    const read = (await (await fetch(`${node.url}/api/v1/workflows/${id}`)).json()) as { metadata: unknown };
    assert.deepEqual(read.metadata, { ...own, traceparent: PARENT, tracestate: "vendor=x" });
});

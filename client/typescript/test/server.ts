/** A server of the REST interface that has its jobs in the test kit's engine. */

import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import type { Lease, NewChild, NewEntry, NewJob, NewWorkflow, Park, Said } from "../src/cluster.js";
import { BravoError } from "../src/errors.js";
import type { Nack } from "../src/execution/outcome.js";
import { Engine } from "../src/testing/engine.js";
import { link } from "../src/testing/link.js";
import { isOver, leased, type Row } from "../src/testing/row.js";
import { questions } from "../src/testing/waits.js";
import { Workflows } from "../src/testing/workflows.js";

/** Entries of a journal that a lease and a page have. */
const PAGE = 3;

/** All that bodies have. */
interface Body {
    jobs: (NewJob & NewChild)[];
    acks: (Lease & { result: unknown })[];
    nacks: (Lease & Nack)[];
    leases: Lease[];
    journals: (Lease & { entries: NewEntry[] })[];
    parks: (Lease & Park)[];
    events: Said[];
    max: number;
    wait_ms: number;
    lease_ms: number;
    lease_token: number;
    from: string;
    key: string;
    workflow: NewWorkflow;
    ttl_ms: number;
}

export interface Served {
    url: string;
    engine: Engine;
    /** The calls so far, as method and path. */
    calls: string[];
    /** The paths that came with an idempotency key. */
    keyed: Set<string>;
    /** Is asked before each call; what it gives is the answer instead. A number is the status of a proxy. */
    refuse: (path: string) => { code: string; retry_after_ms?: number } | number | undefined;
}

/** Starts a server. Its time stands still unless it has a `clock`. */
export async function serve(context: TestContext, { clock }: { clock: boolean }): Promise<Served> {
    const engine = new Engine(() => undefined);
    const served: Served = { url: "", engine, calls: [], keyed: new Set(), refuse: () => undefined };
    const artifacts = new Map<string, string>();
    const server = createServer((request, response) => {
        void handle(served, artifacts, request, response);
    });
    await new Promise<void>((listening) => server.listen(0, "127.0.0.1", listening));
    const ticks = setInterval(() => {
        if (clock) engine.advance(engine.now + 10);
    }, 10);
    context.after(() => {
        clearInterval(ticks);
        server.closeAllConnections();
        server.close();
    });
    served.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    return served;
}

async function handle(
    served: Served,
    artifacts: Map<string, string>,
    request: IncomingMessage,
    response: ServerResponse,
): Promise<void> {
    const { engine } = served;
    const url = new URL(request.url ?? "", "http://test");
    const [path, method] = [url.pathname.replace("/api/v1/", ""), request.method ?? ""];
    let text = "";
    for await (const chunk of request) text += String(chunk);
    served.calls.push(`${method} ${path}`);
    if (request.headers["idempotency-key"] !== undefined) served.keyed.add(path);
    const refused = served.refuse(path);
    const say = (status: number, body: unknown, headers = {}): void => {
        response.writeHead(status, headers).end(typeof body === "string" ? body : JSON.stringify(body));
    };
    if (refused !== undefined) {
        if (typeof refused === "number") say(refused, "<html>a proxy</html>");
        else say(409, refused);
        return;
    }
    if (path.startsWith("artifacts/")) {
        if (method === "PUT") artifacts.set(path, text);
        say(200, artifacts.get(path) ?? "null", { "x-version": "1" });
        return;
    }
    const [, id = "", call] = path.split("/");
    if (method === "GET" && call === "stream") {
        await stream(engine.row(id), Number(request.headers["last-event-id"] ?? 0), response);
        return;
    }
    try {
        const body = (text === "" ? {} : JSON.parse(text)) as Partial<Body>;
        const longest = Number(request.headers["x-timeout-ms"] ?? Infinity);
        if (path.endsWith("/lease")) body.wait_ms = Math.min(body.wait_ms ?? 0, longest);
        say(200, await answer(engine, method, path, body, url.searchParams));
    } catch (error) {
        if (!(error instanceof BravoError)) throw error;
        say(error.code === "not_found" ? 404 : 409, { code: error.code, detail: error.detail });
    }
}

async function answer(
    engine: Engine,
    method: string,
    path: string,
    body: Partial<Body>,
    query: URLSearchParams,
): Promise<unknown> {
    const [first, id = "", call, name = ""] = path.split("/").map(decodeURIComponent);
    const done = (work: () => void): object => (work(), {});
    const acked = (): unknown =>
        each(body.acks, (ack) =>
            done(() => {
                engine.ack(ack, ack.result);
            }),
        );
    if (first === "queues") return { ...(acked() as object), jobs: await take(engine, id, body) };
    if (first === "questions") return { questions: engine.rows.flatMap(questions) };
    if (path === "jobs") return { jobs: body.jobs?.map((job) => ({ id: engine.enqueue(job).id })) };
    if (path === "jobs/ack") return acked();
    if (path === "jobs/nack")
        return each(body.nacks, (nack) =>
            done(() => {
                engine.nack(nack, nack);
            }),
        );
    if (path === "jobs/extend") return each(body.leases, (lease) => engine.extend(lease));
    if (path === "jobs/journal") return each(body.journals, (journal) => engine.write(journal, journal.entries));
    if (path === "jobs/park") return each(body.parks, (park) => engine.park(park, park));
    const lease = { id, lease_token: (body as Partial<Body> | null)?.lease_token ?? 0 };
    if (call === "children") return { jobs: engine.children(lease, body.jobs ?? []) };
    if (call === "workflows" && body.workflow !== undefined) {
        const job = new Workflows({ script: () => ({}) }).job(body.workflow);
        return engine.children(lease, [{ key: body.key ?? "", job }])[0];
    }
    if (path.endsWith("/link")) return link(engine.row(id), call === "signals" ? name : undefined, body.ttl_ms, 0);
    if (call === "journal") return page(engine.row(id), Number(query.get("after")), Number(query.get("limit") ?? PAGE));
    if (call === "stream") engine.say(lease, body.events ?? []);
    if (call === "cancel") engine.cancel(id);
    if (call === "retry") engine.retry(id, body.from);
    if (call === "signals") engine.signal(id, name, body);
    const row = engine.row(id);
    const until = Date.now() + Number(query.get("wait_ms"));
    while (method === "GET" && !isOver(row) && Date.now() < until) await sleep(5);
    return { id, queue: row.job.queue, state: row.state, result: row.result, error: row.error };
}

/** Does what many items ask for, each of which may be refused. */
function each<T extends Lease>(items: T[] | undefined, work: (item: T) => object): unknown {
    const results = (items ?? []).map((item) => {
        try {
            return { id: item.id, ok: true, ...work(item) };
        } catch (error) {
            return { id: item.id, ok: false, code: (error as BravoError).code };
        }
    });
    return { results };
}

async function take(engine: Engine, queue: string, body: Partial<Body>): Promise<unknown[]> {
    const { max = 1, wait_ms = 0, lease_ms = 30_000 } = body;
    const until = Date.now() + wait_ms;
    for (;;) {
        const ready = engine.ready().filter(({ job }) => job.queue === queue);
        if (ready.length > 0 || Date.now() >= until) {
            return ready.slice(0, max).map((row) => {
                engine.lease(row, lease_ms);
                return { ...leased(row), journal: row.entries.length > 0 ? page(row, 0, PAGE) : null };
            });
        }
        await sleep(5);
    }
}

function page({ entries }: Row, after: number, limit: number): unknown {
    const rest = entries.filter(({ number }) => number > after);
    const some = rest.slice(0, limit);
    return { entries: some, next: rest.length > limit ? some.at(-1)?.number : null };
}

/** Two events a connection, so that whoever listens has to come back. */
async function stream(row: Row, after: number, response: ServerResponse): Promise<void> {
    response.writeHead(200, { "content-type": "text/event-stream" });
    response.write(": hello\n\n");
    for (let at = after; at < after + 2; at += 1) {
        while (row.heard[at] === undefined && !isOver(row)) await sleep(5);
        const heard = row.heard[at];
        const event = heard === undefined ? "end" : "reset" in heard ? "reset" : "data";
        response.write(`id: ${at + 1}\nevent: ${event}\ndata: ${JSON.stringify(heard ?? {})}\n\n`);
        if (heard === undefined) break;
    }
    response.end();
}

/** Clusters of `bravod dev`, and workers in processes of their own. */

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import type { App, WorkOptions } from "../src/index.js";

const BIN = resolve(process.env.BRAVO_BIN ?? "../../target/debug");
/** How long a node may take to get ready on a busy machine. */
const START_MS = 240_000;

/** A node, as a process. */
export interface Node {
    url: string;
    process: ChildProcess;
}

/** A cluster of one, whose data is thrown away. */
export async function dev(): Promise<Node> {
    const port = await freePort();
    const data = folder();
    return await ready(port, data, ["dev", "--port", String(port), "--data-dir", join(data, "data")]);
}

/** The keys on the first page of a run's journal. */
export async function journalKeys({ url }: Node, id: string): Promise<string[]> {
    const page = (await (await fetch(`${url}/api/v1/jobs/${id}/journal`)).json()) as { entries: { key: string }[] };
    return page.entries.map(({ key }) => key);
}

/** A new folder, which is removed when this process ends. */
export function folder(): string {
    const path = mkdtempSync(join(tmpdir(), "bravo-"));
    process.once("exit", () => {
        rmSync(path, { recursive: true, force: true, maxRetries: 5 });
    });
    return path;
}

/** Three nodes, each a process of its own, with what they store in the folder. */
export async function three(folder: string): Promise<Node[]> {
    const certs = (...args: string[]): unknown => execFileSync(`${BIN}/bravo`, ["certs", ...args], { cwd: folder });
    certs("init", "certs");
    const nodes: { id: number; port: number; peer: number }[] = [];
    for (const id of [1, 2, 3]) nodes.push({ id, port: await freePort(), peer: await freePort() });
    const members = nodes.map(
        ({ id, port, peer }) => `{ id = ${id}, peer = "127.0.0.1:${peer}", public = "127.0.0.1:${port}" }`,
    );
    const starts = nodes.map(({ id, port, peer }) => {
        certs("node", "certs", "--id", String(id), "--host", "127.0.0.1");
        const config = `
            node = { id = ${id}, data_dir = "data-${id}" }
            listen = { public = "127.0.0.1:${port}", peer = "127.0.0.1:${peer}" }
            cluster = { name = "typescript", partitions = 2, initial = [${members.join()}] }
            tls = { ca = "certs/ca.pem", cert = "certs/node-${id}.pem", key = "certs/node-${id}.key" }
            storage = { cache_memory_bytes = 16777216, cache_disk_bytes = 67108864 }`;
        writeFileSync(join(folder, `node-${id}.toml`), config);
        return ready(port, folder, ["--config", `node-${id}.toml`]);
    });
    return await Promise.all(starts);
}

async function ready(port: number, cwd: string, args: string[]): Promise<Node> {
    const env = { ...process.env, RUST_LOG: "error" };
    const child = spawn(`${BIN}/bravod`, args, { cwd, env, stdio: "ignore" });
    const url = `http://127.0.0.1:${port}`;
    const until = Date.now() + START_MS;
    for (;;) {
        // A call that gets no answer must not keep the loop from seeing that the time is over.
        const answer = await fetch(`${url}/ready`, { signal: AbortSignal.timeout(5_000) }).catch(() => undefined);
        if (answer?.ok === true) return { url, process: child };
        const end = child.exitCode ?? child.signalCode;
        if (end !== null) throw new Error(`bravod ended with ${end}`);
        if (Date.now() > until) {
            child.kill("SIGKILL");
            throw new Error(`bravod does not get ready: ${(await answer?.text()) ?? "no answer"}`);
        }
        await sleep(50);
    }
}

/** Ends a process with a signal, and waits until it has ended. */
export async function ended(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
    if (child.exitCode !== null || child.signalCode !== null) return;
    const exit = new Promise((exited) => child.once("exit", exited));
    child.kill(signal);
    await exit;
}

/** A program of this folder, in a process of its own. */
export function program(
    name: string,
    ...args: string[]
): { child: ChildProcess; said: (line: string) => Promise<void> } {
    const script = join(import.meta.dirname, name);
    const child = owned(spawn(process.execPath, [script, ...args], { stdio: ["ignore", "pipe", "pipe"] }));
    let [output, isClosed] = ["", false];
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data: Buffer) => (output += data.toString()));
    child.once("close", () => (isClosed = true));
    const said = async (line: string): Promise<void> => {
        while (!output.includes(line)) {
            if (isClosed) throw new Error(`${name} ended before it said "${line}": ${output}`);
            await sleep(10);
        }
    };
    return { child, said };
}

/** Has a worker of this process do the App's tasks while the body goes on. */
export async function working(app: App, body: () => Promise<void>, options: WorkOptions = {}): Promise<void> {
    const stop = new AbortController();
    const work = app.work({ signal: stop.signal, grace: "1s", ...options });
    try {
        await body();
    } finally {
        stop.abort();
        await work;
    }
}

const children = new Set<ChildProcess>();

// What a test that failed left running would keep its file from ending.
after(async () => {
    await Promise.all([...children].map((child) => ended(child, "SIGKILL")));
});

function owned<Child extends ChildProcess>(child: Child): Child {
    children.add(child);
    return child;
}

/** A port that nobody has, of either kind, and below those that the system gives to whoever connects meanwhile. */
async function freePort(): Promise<number> {
    for (;;) {
        const port = randomInt(10_000, 32_000);
        const [tcp, udp] = [createServer().listen(port, "127.0.0.1"), createSocket("udp4").bind(port, "127.0.0.1")];
        const bound = await Promise.allSettled([once(tcp, "listening"), once(udp, "listening")]);
        await Promise.all([once(tcp.close(), "close"), once(udp.close(), "close")]);
        if (bound.every(({ status }) => status === "fulfilled")) return port;
    }
}

/** A worker of the queue. Only a test that waits for the end of a lease has a short one. */
export function worker(
    queue: string,
    lease = "5m",
    server = process.env.BRAVO_SERVER ?? "",
): ReturnType<typeof program> {
    return program("./worker.js", queue, lease, server);
}

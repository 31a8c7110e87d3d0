/** Nodes on free ports, and calls to them beside the browser. */
import { execFileSync, spawn } from "node:child_process";
import { randomInt, randomUUID } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const PATIENCE_MS = 120_000;
const program = (name: string) => join(process.env.BRAVO_BIN ?? "", name);

/** On a busy machine no leader shall be lost and no connection closed. Scaling looks often, so that tests need not wait. */
const SETTINGS = {
    BRAVO_CLUSTER__NAME: "shop",
    BRAVO_CLUSTER__PARTITIONS: "3",
    BRAVO_RAFT__ELECTION_TIMEOUT_MIN_MS: "3000",
    BRAVO_RAFT__ELECTION_TIMEOUT_MAX_MS: "4000",
    BRAVO_LIMITS__HEADER_READ_TIMEOUT_MS: "600000",
    BRAVO_RATE_LIMITS__KEY_PER_SECOND: "0",
    BRAVO_BALANCING__BREAKER_FAILURES: "0",
    BRAVO_SCALING__TICK_MS: "2000",
};

export class Nodes {
    private constructor(
        readonly url: string,
        /** The administrator's key, if the nodes require keys. */
        readonly key: string | undefined,
        readonly stop: () => Promise<void>,
    ) {}

    static async start(count: number, requiresKey = false): Promise<Nodes> {
        const folder = mkdtempSync(join(tmpdir(), "bravo-dashboard-"));
        const key = requiresKey
            ? execFileSync(program("bravo"), ["key", "generate"], { encoding: "utf8" }).trim()
            : undefined;
        const keyFile = join(folder, "admin.key");
        if (key) writeFileSync(keyFile, key, { mode: 0o600 });
        const auth = key ? { BRAVO_AUTH__REQUIRED: "true", BRAVO_AUTH__ADMIN_KEY_FILE: keyFile } : {};
        const ports = await freePorts(count);
        const options = ["--nodes", String(count), "--port", String(ports[0]), "--data-dir", join(folder, "data")];
        const child = spawn(program("bravod"), ["dev", ...options], { env: { ...SETTINGS, ...auth } });
        let log = "";
        for (const output of [child.stdout, child.stderr])
            output.on("data", (text) => (log = (log + String(text)).slice(-4_000)));
        const kill = () => child.kill("SIGKILL");
        process.once("exit", kill);
        const ended = once(child, "close");
        const stop = async () => {
            kill();
            await ended;
            rmSync(folder, { recursive: true, force: true });
        };
        const urls = ports.map((port) => `http://127.0.0.1:${port}`);
        const isReady = async (url: string) => (await fetch(`${url}/ready`).catch(() => undefined))?.ok;
        const until = Date.now() + PATIENCE_MS;
        while (!(await Promise.all(urls.map(isReady))).every(Boolean)) {
            await sleep(100);
            if (child.exitCode === null && Date.now() < until) continue;
            await stop();
            throw new Error(`the nodes did not get ready:\n${log}`);
        }
        return new Nodes(urls[0] ?? "", key, stop);
    }

    /** The answer's text. A call that meets a change of leaders is repeated. */
    async text(method: string, path: string, body?: string, type = "application/json"): Promise<string> {
        const headers = {
            "content-type": type,
            "idempotency-key": randomUUID(),
            ...(this.key && { authorization: `Bearer ${this.key}` }),
        };
        const until = Date.now() + PATIENCE_MS;
        for (;;) {
            const answer = await fetch(`${this.url}/api/v1${path}`, { method, headers, body });
            const text = await answer.text();
            if (answer.ok) return text;
            if (![429, 503, 504].includes(answer.status) || Date.now() > until)
                throw new Error(`${method} ${path}: ${text}`);
            await sleep(200);
        }
    }

    async call<T>(method: string, path: string, body?: unknown): Promise<T> {
        return JSON.parse(
            (await this.text(method, path, body === undefined ? undefined : JSON.stringify(body))) || "null",
        ) as T;
    }
}

/** The public ports of nodes as `bravod dev` spaces them, below those that the system hands out by itself. */
async function freePorts(count: number): Promise<number[]> {
    for (;;) {
        const first = randomInt(10_100, 19_000);
        const ports = Array.from({ length: count }, (_, node) => first + 10 * node);
        if ((await Promise.all(ports.map(isFree))).every(Boolean)) return ports;
    }
}

async function isFree(port: number): Promise<boolean> {
    const sockets = [createServer().listen(port, "127.0.0.1"), createSocket("udp4").bind(port + 1, "127.0.0.1")];
    const tried = await Promise.allSettled(sockets.map((socket) => once(socket, "listening")));
    await Promise.all(sockets.map((socket) => new Promise<unknown>((resolve) => socket.close(resolve as () => void))));
    return tried.every(({ status }) => status === "fulfilled");
}

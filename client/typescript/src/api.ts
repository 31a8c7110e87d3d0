/** Calls of the REST interface: at whatever node answers, and repeated where that is safe. */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { BravoError } from "./errors.js";
import { running } from "./execution/context.js";
import { Nodes } from "./nodes.js";
import { Turns } from "./turns.js";

/** How long a call is repeated before its error is the caller's. */
const PATIENCE_MS = 30_000;
/** How long a node may take for an answer. */
const ANSWER_MS = 10_000;
/** Calls at once, so that a program that waits for thousands of runs has no thousands of connections. */
const CALLS_MAX = 32;
const PAUSE_MS = { first: 50, longest: 2_000 };
/** Calls that do nothing twice though they come twice. A key would cost the cluster another write. */
const REPEATABLE = new Set(["ack", "extend", "journal", "nack", "park"].map((what) => `/api/v1/jobs/${what}`));
/** Calls whose answers name the leader, if that is another node. */
const LED = /^\/api\/v1\/(jobs|queues\/.+\/lease)$/;

/** Where the cluster is, and who calls. A plain object, since it also goes to the thread of the heartbeat. */
export interface Access {
    servers: readonly string[];
    key?: string | undefined;
}

/** What a call may say besides its path and body. */
export interface CallOptions {
    /** Under which the call may be repeated. */
    idempotencyKey?: string;
    /** How long the server waits for something to come. */
    waitMs?: number;
    /** How long the server may take at most, if that is less than usual. */
    timeoutMs?: number;
    /** How long a node may take for its answer, besides the wait. */
    answerMs?: number;
    /** After this time the call is repeated no more. */
    patienceMs?: number;
    signal?: AbortSignal | undefined;
}

/** What a call makes of its answer. */
type Reader<T> = (content: Buffer, headers: Headers) => T;

/** The cluster, as seen through any of its nodes. */
export class Api {
    readonly #nodes: Nodes;
    readonly #turns = new Turns(CALLS_MAX);
    readonly #name = randomUUID();
    #keys = 0;

    constructor(readonly access: Access) {
        this.#nodes = new Nodes(access.servers);
    }

    async get<T>(path: string, options: CallOptions = {}): Promise<T> {
        return this.#call<T>("GET", path, undefined, options);
    }

    /** The answer as it is. */
    async content(path: string): Promise<Buffer> {
        return this.#call("GET", path, undefined, {}, (content) => content);
    }

    /** Stores JSON under a path. */
    async put<T>(path: string, json: string, read: Reader<T>): Promise<T> {
        return this.#call("PUT", path, json, {}, read);
    }

    /** An answer that goes on. Whoever reads it repeats the call when it breaks off. */
    async open(path: string, headers: Record<string, string>, signal: AbortSignal): Promise<Response> {
        const server = this.#nodes.server;
        if (this.access.key !== undefined) headers["x-api-key"] = this.access.key;
        const answer = await fetch(server + path, { headers, signal, redirect: "error" });
        if (!answer.ok) throw refusal(answer.status, await answer.text());
        return answer;
    }

    /**
     * An idempotency key. Jobs whose keys have the same beginning are written together, and so is what becomes of them.
     */
    key(): string {
        this.#keys += 1;
        return `${this.#name}/${this.#keys}`;
    }

    /** A link as a whole URL: a path is one of the node that answered last. */
    url(link: string): string {
        return link.startsWith("/") ? `${this.#nodes.server}${link}` : link;
    }

    /** Has the next call go to another node. */
    moveOn(): void {
        this.#nodes.moveOn();
    }

    /** Sends a body, as a value or as JSON. A repetition changes nothing twice. */
    async post<T>(path: string, body: unknown, options: CallOptions = {}): Promise<T> {
        const json = typeof body === "string" ? body : JSON.stringify(body);
        const key = REPEATABLE.has(path) ? {} : { idempotencyKey: this.key() };
        return this.#call<T>("POST", path, json, { ...key, ...options });
    }

    async #call<T>(
        method: string,
        path: string,
        body: string | undefined,
        options: CallOptions,
        read: Reader<T> = (content) => JSON.parse(content.toString()) as T,
    ): Promise<T> {
        const until = Date.now() + (options.patienceMs ?? PATIENCE_MS);
        for (let pauseMs = PAUSE_MS.first; ; pauseMs = Math.min(pauseMs * 2, PAUSE_MS.longest)) {
            const server = this.#nodes.server;
            try {
                const once = (): Promise<T> => this.#once(method, path, body, options, read);
                // A call that waits for something to come holds up no others.
                return await (options.waitMs === undefined ? this.#turns.take(once) : once());
            } catch (error) {
                if (!(error instanceof BravoError) || !mayRepeat(error.code)) throw error;
                // Calls that fail together move on by one node only.
                if (server === this.#nodes.server) this.moveOn();
                // Half of the pause is left to chance, so that not all callers come back at once.
                const restMs = Math.max(error.retryAfterMs ?? 0, pauseMs * (0.5 + Math.random() / 2));
                if (Date.now() + restMs > until) throw error;
                await sleep(restMs, undefined, { signal: options.signal }).catch(() =>
                    options.signal?.throwIfAborted(),
                );
            }
        }
    }

    async #once<T>(
        method: string,
        path: string,
        body: string | undefined,
        options: CallOptions,
        read: Reader<T>,
    ): Promise<T> {
        options.signal?.throwIfAborted();
        const headers: Record<string, string> = {};
        if (body !== undefined) {
            headers["content-type"] = "application/json";
            // Packing answers takes more time than it saves.
            headers["accept-encoding"] = "identity";
        }
        if (this.access.key !== undefined) headers["x-api-key"] = this.access.key;
        if (options.idempotencyKey !== undefined) headers["idempotency-key"] = options.idempotencyKey;
        if (options.timeoutMs !== undefined) headers["x-timeout-ms"] = String(options.timeoutMs);
        const limitMs = (options.answerMs ?? ANSWER_MS) + (options.waitMs ?? 0);
        const server = this.#nodes.server;
        const late = new AbortController();
        const timer = setTimeout(() => {
            late.abort(new Error(`no answer in ${limitMs} ms`));
        }, limitMs);
        const signal = options.signal === undefined ? late.signal : AbortSignal.any([options.signal, late.signal]);
        try {
            // A key is for the server that it was given for, so redirects are not followed.
            const init = { method, headers, signal, redirect: "error" as const };
            const call = (): Promise<Response> => fetch(server + path, body === undefined ? init : { ...init, body });
            // It may be for several runs, and is none's own request.
            const answer = await running.run(undefined, call);
            const content = Buffer.from(await answer.arrayBuffer());
            if (!answer.ok) throw refusal(answer.status, content.toString());
            if (method === "POST" && LED.test(path)) this.#nodes.note(answer.headers.get("x-leader") ?? "");
            return read(content, answer.headers);
        } catch (error) {
            if (error instanceof BravoError) throw error;
            options.signal?.throwIfAborted();
            const { message, cause } = error as Error;
            const reason = cause instanceof Error && cause.message !== "" ? cause.message : message;
            throw new BravoError("unreachable", `${server} did not answer: ${reason}`, undefined, { cause: error });
        } finally {
            clearTimeout(timer);
        }
    }
}

/** Whether a call that was refused with this code may succeed later, or at another node. */
export function mayRepeat(code: string): boolean {
    return REPEATED.has(code);
}

const REPEATED = new Set([
    "unreachable",
    "no_leader",
    "deadline_exceeded",
    "internal",
    "shed",
    "rate_limited",
    "queue_full",
]);

/** Whether the error ends when the cluster is back, unlike a limit that is met or data that is damaged. */
export function isOutage(error: unknown): boolean {
    return (
        error instanceof BravoError && ["unreachable", "no_leader", "deadline_exceeded", "shed"].includes(error.code)
    );
}

/** A proxy did not let the call through, which says nothing about its body. */
export class NotForwarded extends BravoError {}

/** The server's problem; what is not Bravo's, such as a proxy's page, counts by its status. */
function refusal(status: number, text: string): BravoError {
    try {
        const problem = JSON.parse(text) as { code?: string; detail?: string; retry_after_ms?: number | null };
        if (typeof problem.code === "string") {
            return new BravoError(problem.code, problem.detail ?? "", problem.retry_after_ms ?? undefined);
        }
    } catch {
        // No JSON.
    }
    const code = status >= 500 || status === 408 ? "unreachable" : status === 429 ? "rate_limited" : "invalid_argument";
    const kind = [401, 403, 404].includes(status) ? NotForwarded : BravoError;
    return new kind(code, `the answer was HTTP ${status}: ${text.slice(0, 200)}`);
}

/**
 * Tells the server how jobs ended. Results go with the next lease call if there is one, else in a call of their own.
 */

import { setTimeout as sleep } from "node:timers/promises";

import { type Api, mayRepeat, NotForwarded } from "../api.js";
import type { BravoError } from "../errors.js";
import type { Leased, Nack } from "../execution/outcome.js";

/** The most that one call carries. */
const MOST = { acks: 1_000, bytes: 8 << 20 };
/** Before a result is sent again that the server could not take just now. */
const PAUSE_MS = 200;
/** How long the server may be unable to take it, unless the lease is longer. */
const PATIENCE_MS = 30_000;
/** What a job keeps of an error. */
const ERROR_LENGTH_MAX = 4_096;

/** A result on its way. */
export interface Ack {
    /** The ack, as JSON. */
    json: string;
    job: Leased;
    /** When the job ended. */
    since: number;
    /** Is called once the server has it, or never will. */
    settled: () => void;
}

/** What the server says to one of them. */
export interface Result {
    ok: boolean;
    code?: string | null;
}

/** Results that wait for a call. */
export class Reports {
    #waiting: Ack[] = [];
    #patienceMs: number;

    constructor(
        readonly api: Api,
        leaseMs: number,
    ) {
        this.#patienceMs = Math.max(PATIENCE_MS, leaseMs);
    }

    /** Keeps a long lease from holding up a worker whose grace is over. */
    endGrace(): void {
        this.#patienceMs = PATIENCE_MS;
    }

    /** Adds a result; resolves when it is settled. The next `take` or `flush` has it. */
    async ack(job: Leased, result: string): Promise<void> {
        const { id, lease_token } = job;
        const json = `{"id":${JSON.stringify(id)},"lease_token":${lease_token},"result":${result}}`;
        await new Promise<void>((settled) => this.#waiting.push({ json, job, since: Date.now(), settled }));
    }

    /** Gives a lease back. If that fails, the lease runs out. */
    async nack({ id, lease_token }: Leased, nack: Nack): Promise<void> {
        // Halves of characters, which strings of this language may have, are no text to the server.
        const error = nack.error && Buffer.from(nack.error.slice(0, ERROR_LENGTH_MAX)).toString();
        const body = { nacks: [{ id, lease_token, ...nack, error }] };
        await this.api.post("/api/v1/jobs/nack", body).catch(() => undefined);
    }

    /** As many results as a call carries; whoever takes them settles them. */
    take(): Ack[] {
        let [count, bytes] = [0, 0];
        for (const { json } of this.#waiting.slice(0, MOST.acks)) {
            bytes += Buffer.byteLength(json);
            if (bytes > MOST.bytes) break;
            count += 1;
        }
        return this.#waiting.splice(0, count);
    }

    /** Sends all results that wait, in as many calls as they need. */
    async flush(): Promise<void> {
        for (let acks = this.take(); acks.length > 0; acks = this.take()) await this.send(acks);
    }

    /** Takes in what the server said to each. Those without an answer are sent again. */
    settle(acks: readonly Ack[], results: readonly Result[], retryAfterMs = 0): void {
        const repeated: Ack[] = [];
        acks.forEach((ack, at) => {
            const { code } = results[at] ?? { code: "internal" };
            const isRepeated = code != null && mayRepeat(code) && Date.now() < ack.since + this.#patienceMs;
            if (isRepeated) repeated.push(ack);
            else ack.settled();
        });
        const pauseMs = Math.min(Math.max(PAUSE_MS, retryAfterMs), PATIENCE_MS);
        if (repeated.length > 0) void sleep(pauseMs).then(() => this.send(repeated));
    }

    /** Sends results in a call of their own. One that the server refuses does not hold up the others. */
    async send(acks: readonly Ack[]): Promise<void> {
        const [first, ...others] = acks;
        if (first === undefined) return;
        try {
            const body = `{"acks":[${acks.map(({ json }) => json).join()}]}`;
            this.settle(acks, (await this.api.post<{ results: Result[] }>("/api/v1/jobs/ack", body)).results);
        } catch (error) {
            if (mayRepeat((error as BravoError).code)) {
                this.settle(acks, [], (error as BravoError).retryAfterMs);
                return;
            }
            if (others.length > 0) {
                for (const ack of acks) await this.send([ack]);
                return;
            }
            if (REFUSED.has((error as BravoError).code) && !(error instanceof NotForwarded)) {
                const reason = `the result was refused: ${(error as Error).message}`;
                await this.nack(first.job, { error: reason, dead: true });
            }
            first.settled();
        }
    }
}

/** Refusals that another attempt would meet as well. */
const REFUSED = new Set(["invalid_argument", "payload_too_large"]);

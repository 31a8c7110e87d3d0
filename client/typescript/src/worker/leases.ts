/** Lease calls: jobs for a worker, and the results of those that it has done. */

import { randomUUID } from "node:crypto";
import { hostname } from "node:os";

import type { Api } from "../api.js";
import type { Leased } from "../execution/outcome.js";
import type { Ack, Result } from "./reports.js";

/** How long a call waits for a job of a queue that had none. */
export const WAIT_MS = 5_000;
/** How long the call may take that asks what an interrupted one was given. */
const LAST_MS = { wait: 250, answer: 2_000 };

/** What a call brings. */
export interface LeaseAnswer {
    jobs: Leased[];
    /** What became of each ack. */
    results?: Result[];
}

/** The calls of one worker. */
export class Leases {
    readonly #worker = `${hostname().slice(0, 100)}-${process.pid}-${randomUUID().slice(0, 8)}`;

    constructor(
        readonly api: Api,
        readonly leaseMs: number,
        readonly concurrency: number,
        readonly labels?: Record<string, string>,
    ) {}

    /** Asks for as many jobs as there are places, or waits for one if there is none. A stop ends the call. */
    async ask(queue: string, places: number, acks: readonly Ack[], stop: AbortSignal): Promise<LeaseAnswer> {
        const { leaseMs, concurrency, labels } = this;
        const waitMs = places === 0 ? WAIT_MS : 0;
        const asked = { worker_id: this.#worker, max: places || 1, wait_ms: waitMs, lease_ms: leaseMs };
        const head = JSON.stringify({ ...asked, capacity: concurrency, labels }).slice(0, -1);
        const body = `${head},"acks":[${acks.map(({ json }) => json).join()}]}`;
        const path = `/api/v1/queues/${encodeURIComponent(queue)}/lease`;
        const options = { idempotencyKey: this.api.key(), patienceMs: leaseMs / 2 };
        try {
            return await this.api.post<LeaseAnswer>(path, body, {
                ...options,
                ...(places === 0 && { waitMs }),
                signal: stop,
            });
        } catch (error) {
            if (!stop.aborted) throw error;
            // The server may have given a job just then. The same call again tells, so that it can be given back.
            const { wait: timeoutMs, answer: answerMs } = LAST_MS;
            const again = { ...options, timeoutMs, answerMs, patienceMs: answerMs };
            return await this.api.post<LeaseAnswer>(path, body, again).catch(() => ({ jobs: [] }));
        }
    }
}

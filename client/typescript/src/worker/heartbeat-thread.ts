/** The thread that extends leases, all of them at each beat. */

import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, workerData } from "node:worker_threads";

import { Api } from "../api.js";
import type { Beat, Ended, Order, Start } from "./heartbeat.js";

/** The most that the server takes in one call. */
const LEASES_MAX = 1_000;
/** Answers after which a lease is nobody's, or another worker's. */
const LOST = new Set(["lease_lost", "not_found", "conflict"]);

interface Lease extends Beat {
    /** When the function has had its time. */
    until: number;
    /** When the lease ends, as far as this side knows. */
    expires: number;
}

interface Extended {
    ok: boolean;
    code?: string | null;
    cancel_requested?: boolean | null;
}

const { access, leaseMs } = workerData as Start;
/** Several beats fit in a lease, and a cancel is heard of soon. */
const BEAT_MS = Math.min(leaseMs / 4, 3_000);
const api = new Api(access);
const leases = new Map<string, Lease>();

const name = (id: string, token: number): string => `${id}/${token}`;

parentPort?.on("message", (order: Order) => {
    if ("forget" in order) {
        leases.delete(name(order.id, order.forget));
        return;
    }
    const { id, lease_token, timeoutMs = Infinity } = order.add;
    const now = Date.now();
    leases.set(name(id, lease_token), { ...order.add, until: now + timeoutMs, expires: now + leaseMs });
});

for (let last = performance.now(); ;) {
    // After a beat that a silent node held up, the next node is asked at once.
    await sleep(Math.max(0, last + BEAT_MS - performance.now()));
    last = performance.now();
    const now = Date.now();
    const held = [...leases.values()].filter((lease) => lease.until > now);
    for (let first = 0; first < held.length; first += LEASES_MAX) await extend(held.slice(first, first + LEASES_MAX));
}

async function extend(held: Lease[]): Promise<void> {
    const asked = Date.now();
    const body = { leases: held.map(({ id, lease_token }) => ({ id, lease_token, lease_ms: leaseMs })) };
    let results: Extended[] = [];
    try {
        ({ results } = await api.post<{ results: Extended[] }>("/api/v1/jobs/extend", body, {
            answerMs: leaseMs / 3,
            patienceMs: leaseMs / 3,
        }));
    } catch {
        // The next beat asks again. A lease that was not extended in time is lost.
    }
    held.forEach((lease, at) => {
        const result = results[at];
        if (result?.ok === true) lease.expires = asked + leaseMs;
        if (result?.cancel_requested === true) end(lease, "cancelled");
        else if (LOST.has(result?.code ?? "") || lease.expires <= Date.now()) end(lease, "lost");
    });
}

function end({ id, lease_token }: Lease, why: Ended["why"]): void {
    if (why === "lost") leases.delete(name(id, lease_token));
    parentPort?.postMessage({ id, lease_token, why } satisfies Ended);
}

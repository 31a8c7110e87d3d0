/** Jobs in memory, which answer as the daemon's do. It does nothing by itself: whoever uses it says what time it is. */

import type { Answer, Entry, Heard, Lease, NewChild, NewEntry, NewJob, Park, Said } from "../cluster.js";
import { BravoError } from "../errors.js";
import type { Nack } from "../execution/outcome.js";
import { enter, goesOn, isOver, newRow, type Row, statusOf } from "./row.js";
import { expect, finished, met, send } from "./waits.js";

/** What a queue does that nobody configured. */
const ATTEMPTS = 5;
const BACKOFF_MS = { first: 1_000, longest: 300_000 };

/** All jobs of a test. */
export class Engine {
    now = 0;
    readonly #rows = new Map<string, Row>();

    /** `changed` is called whenever somebody may have something to do. */
    constructor(readonly changed: () => void) {}

    get rows(): Row[] {
        return [...this.#rows.values()];
    }

    row(id: string): Row {
        const row = this.#rows.get(id);
        if (row === undefined) throw new BravoError("not_found", `there is no job ${id}`);
        return row;
    }

    enqueue(job: NewJob, parent?: Row["parent"]): Row {
        const { queue, unique_key } = job;
        const same = this.rows.find((row) => {
            const holds = !isOver(row) || row.job.unique_while_kept === true;
            return unique_key !== undefined && row.job.unique_key === unique_key && row.job.queue === queue && holds;
        });
        if (same !== undefined) return same;
        const row = newRow(`test-${this.#rows.size + 1}`, job, this.#rows.size, parent);
        this.#rows.set(row.id, row);
        this.#later(row, job.delay_ms ?? 0);
        return row;
    }

    /** What may be done now, in order. Of jobs with one order key it is the first. */
    ready(): Row[] {
        const isFirst = ({ job, place }: Row): boolean => {
            const isBefore = (row: Row): boolean => row.job.order_key === job.order_key && row.job.queue === job.queue;
            return (
                job.order_key === undefined ||
                !this.rows.some((row) => row.place < place && isBefore(row) && !isOver(row))
            );
        };
        const priority = ({ job }: Row): number => job.priority ?? 4;
        const ready = this.rows.filter((row) => row.state === "ready" && isFirst(row));
        return ready.sort((one, other) => priority(other) - priority(one) || one.place - other.place);
    }

    lease(row: Row, ms = Infinity): void {
        row.state = "leased";
        row.dueAt = this.now + ms;
        row.lease_token += 1;
        row.hasGotOn = false;
    }

    extend(lease: Lease): Answer {
        const row = this.#held(lease);
        if (lease.lease_ms !== undefined) row.dueAt = this.now + lease.lease_ms;
        return { ok: true, cancel_requested: row.isCancelled };
    }

    ack(lease: Lease, result: unknown): void {
        const row = this.#held(lease);
        row.result = result;
        this.#end(row, "succeeded");
    }

    nack(lease: Lease, nack: Nack): void {
        const row = this.#held(lease);
        if (nack.error !== undefined) row.error = nack.error;
        if (row.isCancelled && !(row.cleansUp && nack.release === true)) this.#end(row, "cancelled");
        else if (nack.release === true) this.#later(row, nack.retry_in_ms ?? 0);
        else this.#failed(row, nack);
    }

    /** Another attempt begins at once. */
    again(lease: Lease): void {
        this.#later(this.#held(lease), 0);
    }

    cancel(id: string): void {
        const row = this.row(id);
        if (row.state === "cancelled") return;
        goesOn(row);
        row.isCancelled = true;
        if ((row.state === "parked" || row.state === "scheduled") && row.cleansUp) this.#later(row, 0);
        else if (row.state !== "leased" && !row.cleansUp) this.#end(row, "cancelled");
        this.changed();
    }

    /** Puts a job back. From a key on its journal is forgotten, with the children that left their end there. */
    retry(id: string, from?: string): void {
        const row = this.row(id);
        if (row.state !== "dead" && row.state !== "cancelled")
            throw new BravoError("conflict", `${id} is ${row.state}`);
        const first = row.entries.findIndex(({ key }) => key === from);
        if (from !== undefined && first < 0) throw new BravoError("not_found", `the journal has no ${from}`);
        const forgotten = first < 0 ? [] : row.entries.splice(first);
        for (const child of this.rows) {
            const isForgotten = child.parent?.row === row && forgotten.some(({ key }) => key === child.parent?.key);
            if (isForgotten) child.parent = undefined;
        }
        Object.assign(row, { isCancelled: false, failures: 0, waits: [] });
        this.#later(row, 0);
    }

    signal(id: string, name: string, value: unknown): void {
        const row = this.row(id);
        goesOn(row);
        send(row, name, value);
        this.#meet(row);
    }

    write(lease: Lease, entries: readonly NewEntry[]): Answer {
        const row = this.#held(lease);
        const { lease_token } = lease;
        const there = entries.map((entry) => enter(row, { ...structuredClone(entry), lease_token }));
        row.hasGotOn = true;
        const found = there.filter((entry): entry is Entry => entry !== undefined);
        return { ...this.extend(lease), entries: structuredClone(found) };
    }

    park(lease: Lease, park: Park): Answer {
        const row = this.#held(lease);
        if (row.isCancelled && park.cancel_known !== true) return { ...this.extend(lease), parked: false, entries: [] };
        const isChild = (key: string): boolean =>
            this.rows.some(({ parent }) => parent?.row === row && parent.key === key);
        if (park.waits.some(({ key, child }) => child === true && !isChild(key))) {
            throw new BravoError("invalid_argument", "a wait names no child");
        }
        row.cleansUp = park.cleans_up === true;
        const there = finished(row, park);
        if (there.length === 0) expect(row, park, this.now);
        const entries = structuredClone(there.length > 0 ? there : met(row, this.now));
        if (entries.length > 0) return { ...this.extend(lease), parked: false, entries };
        row.state = "parked";
        this.changed();
        return { ok: true, parked: true, entries };
    }

    /** Makes children. The same key is the same child. */
    children(lease: Lease, jobs: readonly NewChild[]): { key: string; id: string; duplicate: boolean }[] {
        const parent = this.#held(lease);
        return jobs.map(({ key, detached = false, job }) => {
            const there = this.rows.find((row) => row.parent?.row === parent && row.parent.key === key);
            const child = there ?? this.enqueue(job, { row: parent, key, isDetached: detached });
            return { key, id: child.id, duplicate: there !== undefined };
        });
    }

    say(lease: Lease, events: readonly Said[]): void {
        this.#held(lease).heard.push(...structuredClone(events as Heard[]));
        this.changed();
    }

    /** When the next job is due, or a wait or a lease is over. */
    due(): number {
        const times = this.rows.map(({ state, dueAt, waits }) => {
            if (state === "parked") return Math.min(...waits.map(({ until }) => until));
            return state === "scheduled" || state === "leased" ? dueAt : Infinity;
        });
        return Math.min(Infinity, ...times);
    }

    /** Time goes on. */
    advance(now: number): void {
        this.now = now;
        for (const row of this.rows) {
            const isDue = row.dueAt <= now;
            if (row.state === "scheduled" && isDue) this.#later(row, 0);
            // The loss of a worker is a failure, unless the run got on.
            else if (row.state === "leased" && isDue && row.isCancelled && !row.cleansUp) this.#end(row, "cancelled");
            else if (row.state === "leased" && isDue && row.hasGotOn) this.#later(row, 0);
            else if (row.state === "leased" && isDue) this.#failed(row, { error: "the worker is lost" });
            else this.#meet(row);
        }
    }

    #held({ id, lease_token }: Lease): Row {
        const row = this.row(id);
        if (row.state === "leased" && row.lease_token === lease_token) return row;
        throw new BravoError("lease_lost", "the lease is lost");
    }

    #later(row: Row, delayMs: number): void {
        row.state = delayMs > 0 ? "scheduled" : "ready";
        row.dueAt = this.now + delayMs;
        this.changed();
    }

    #failed(row: Row, { dead, retry_in_ms }: Nack): void {
        row.failures += 1;
        const pauseMs = Math.min(BACKOFF_MS.first * 2 ** (row.failures - 1), BACKOFF_MS.longest);
        const isLast = dead === true || row.failures >= (row.job.max_attempts ?? ATTEMPTS);
        if (isLast) this.#end(row, row.isCancelled ? "cancelled" : "dead");
        else this.#later(row, retry_in_ms ?? pauseMs);
    }

    #end(row: Row, state: "succeeded" | "dead" | "cancelled"): void {
        row.state = state;
        for (const child of this.rows) {
            const isToEnd = child.parent?.row === row && !child.parent.isDetached && !isOver(child);
            if (state === "cancelled" && isToEnd) this.cancel(child.id);
        }
        if (row.parent !== undefined) {
            const { row: parent, key } = row.parent;
            const error = { code: statusOf(row), detail: row.error ?? `the run is ${state}` };
            enter(parent, state === "succeeded" ? { key, value: row.result ?? null } : { key, error });
            this.#meet(parent);
        }
        this.changed();
    }

    /** Wakes a parked run if something has come that it waits for. */
    #meet(row: Row): void {
        if (row.state === "parked" && met(row, this.now).length > 0) this.#later(row, 0);
    }
}

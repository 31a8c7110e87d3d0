/** What a run waits for, all at once. */

import { setTimeout as sleep } from "node:timers/promises";

import type { Entry, Wait } from "../cluster.js";
import type { Execution } from "./execution.js";
import { counted, derived, MARKS } from "./key.js";

/** The most that the server looks out for. */
const WAITS_MAX = 1_000;

/** The signal that wakes a run which was parked too early. */
export const AWAKE = "run.awake";

/** A timer that is over at once, so that a run which computes is not parked when it looks whether something came. */
export const LOOK = "run.look";
/** Each look leaves an entry, so a run that computes for long looks more rarely: a hundred times in as long as it did. */
const LOOKS = 100;
/** Before a wait is looked at again whose time is over here, and not yet at the server. */
const PAUSE_MS = 50;

/** What a run waits for: something of the cluster's, or only to do a step again that could not be done yet. */
export type Expected = Omit<Wait, "delay_ms"> & {
    /** It is between two tries of a step, and a replay has to keep it. */
    isPause?: boolean;
    /** The step asked for it, with RetryLater. */
    isPutOff?: boolean;
    /** It may end without an entry. */
    isLater?: boolean;
};

interface Open {
    wait: Expected;
    /** When its time is over. */
    until: number;
    entry: Promise<Entry>;
    met: (entry: Entry) => void;
    /** Ends the look at the clock. */
    clock: AbortController;
}

/** The open waits of an attempt. */
export class Waits {
    /** Settles when the server has said whether the run is parked. Nothing new begins before. */
    parking: Promise<void> | undefined;
    readonly #open = new Map<string, Open>();
    #isWoken = false;
    /** The timers of looks that the journal has. */
    #looks = 0;
    #clock: NodeJS.Timeout | undefined;
    readonly #began = performance.now();

    constructor(readonly execution: Execution) {}

    /** Waits until the entry is there. The time begins now. */
    async open(wait: Expected, delayMs = Infinity): Promise<Entry> {
        const there = this.#open.get(wait.key);
        if (there !== undefined) return await there.entry;
        const { cluster } = this.execution;
        this.#lookLater();
        const clock = new AbortController();
        const { promise: entry, resolve: met } = Promise.withResolvers<Entry>();
        this.#open.set(wait.key, { wait, until: cluster.now() + delayMs, entry, met, clock });
        // A run that computes beside the wait is not parked, so it has to look at the clock itself.
        if (delayMs !== Infinity) cluster.sleep(delayMs, clock.signal).then(() => this.#ring(wait.key), ignore);
        return await entry;
    }

    get isOpen(): boolean {
        return this.#open.size > 0;
    }

    /** Takes in what the server wrote. */
    settle(entries: readonly Entry[]): void {
        for (const entry of entries) {
            this.execution.journal.met(entry);
            if (this.#open.get(entry.key)?.wait.isLater !== true) this.#settle(entry);
        }
    }

    /** Nobody waits any more. */
    close(): void {
        clearTimeout(this.#clock);
        this.#clock = undefined;
        for (const { clock } of this.#open.values()) clock.abort();
        this.#open.clear();
    }

    /** Looks how often the run was parked too early. */
    begin(): void {
        while (this.execution.journal.find(counted(LOOK, this.#looks + 1)) !== undefined) this.#looks += 1;
        while (this.execution.journal.find(this.#awake) !== undefined) this.execution.activity.early += 1;
    }

    /** Gives the lease back until one of the waits is met. If one is met already, the code goes on. */
    async park(): Promise<void> {
        if (this.parking !== undefined || this.#open.size === 0) return;
        const { activity } = this.execution;
        const isBusy = activity.isComputing || activity.isCalling;
        const open = [...this.#open.values()]
            // If there are too many, children are left out: their ends are written without a wait too.
            .sort((one, other) => Number(one.wait.child === true) - Number(other.wait.child === true))
            .slice(0, WAITS_MAX - 1);
        const now = this.execution.cluster.now();
        const rest = open.map(({ until }) => Math.max(0, Math.round(until - now)));
        if (open.every(({ wait }) => wait.isLater === true)) {
            if (isBusy) return;
            // This needs no entries in the journal, so that it can go on for as long as it takes.
            this.execution.finish("parked", { nack: { release: true, retry_in_ms: Math.max(...rest) } });
            return;
        }
        if (!isBusy && this.#takeBackPauses(open)) return;
        // The server keeps the time of a wait that it knows, so from now on only it ends these.
        for (const { wait } of open) wait.isLater = false;
        // The run is idle again after the write, and is parked then.
        if (!isBusy && open.length > 1 && this.#markPauses(open, rest)) return;
        const waits = open.map(({ wait: { isLater, isPause, isPutOff, ...wait } }, at): Wait => {
            return rest[at] === Infinity ? wait : { ...wait, delay_ms: rest[at] ?? 0 };
        });
        const last = isBusy
            ? { key: counted(LOOK, this.#looks + 1), delay_ms: 0 }
            : { key: this.#awake, signal: AWAKE };
        this.parking = this.#ask([...waits, last]).finally(() => {
            this.parking = undefined;
        });
        await this.parking;
    }

    /** The code went on though the run is parked: it did something that nobody knew of. It begins anew, with more time. */
    wake(): void {
        if (this.#isWoken) return;
        this.#isWoken = true;
        const { cluster, job } = this.execution;
        process.emitWarning(
            `run ${job.id} went on while it was parked, and begins anew. Make a task of what takes time beside a wait.`,
        );
        cluster.signal(job.id, AWAKE, null).catch(ignore);
    }

    /** The key of the next wait for the signal that the run was parked too early. */
    get #awake(): string {
        return counted(AWAKE, this.execution.activity.early + 1);
    }

    /**
     * If only steps that are put off wait, ends at the server the pauses that it knows, and keeps their time here. Else
     * each would draw the next one into the journal, without end. Says whether it did.
     */
    #takeBackPauses(open: Open[]): boolean {
        const known = open.filter(({ wait }) => wait.isLater !== true);
        if (known.length === open.length || !known.every(({ wait }) => wait.isPutOff)) return false;
        for (const { wait } of known) {
            wait.isLater = true;
            void this.execution.holder.write({ key: wait.key, value: null });
        }
        return true;
    }

    /** Notes new pauses, since another wait may wake the run before they are over. Says whether there were any. */
    #markPauses(open: Open[], restMs: number[]): boolean {
        const { holder, journal } = this.execution;
        const marks = open
            .flatMap(({ wait }, at) =>
                wait.isPause ? { key: derived(wait.key, MARKS.paused), value: restMs[at] } : [],
            )
            .filter(({ key }) => journal.find(key) === undefined);
        for (const mark of marks) void holder.write(mark);
        return marks.length > 0;
    }

    async #ask(waits: Wait[]): Promise<void> {
        const { holder, isCancelled, task } = this.execution;
        const flags = task.cleansUp === true && { cleans_up: true, cancel_known: isCancelled };
        this.settle(await holder.park({ waits, ...flags }));
        this.begin();
    }

    /** Children end, and signals come, while the run computes. */
    #lookLater(): void {
        const restMs = Math.max(this.execution.cluster.lookMs, (performance.now() - this.#began) / LOOKS);
        const { activity, holder } = this.execution;
        const { lastWrite } = holder;
        this.#clock ??= setTimeout(() => {
            this.#clock = undefined;
            if (!this.isOpen) return;
            // Quick steps spend their time on being written.
            if (activity.isComputing || (activity.isCalling && holder.lastWrite !== lastWrite)) void this.park();
            this.#lookLater();
        }, restMs);
    }

    async #ring(key: string): Promise<void> {
        await this.parking;
        if (this.#open.get(key)?.wait.isLater === true) this.#settle({ key, number: 0, value: null });
        while (this.#open.has(key)) {
            // The server writes down that the time is over, unless something else came first.
            await this.park();
            await sleep(PAUSE_MS);
        }
    }

    #settle(entry: Entry): void {
        const open = this.#open.get(entry.key);
        this.#open.delete(entry.key);
        open?.clock.abort();
        open?.met(entry);
    }
}

function ignore(): void {
    // The wait is over.
}

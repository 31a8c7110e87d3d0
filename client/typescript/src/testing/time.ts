/** The time of a test. It stands still while a run works or the test does something, and else skips to what is due. */

import { AWAKE } from "../execution/waits.js";
import type { Engine } from "./engine.js";

/** How long a test may do other things while it waits for a run that nothing will end. */
const PATIENCE_MS = 1_000;

interface Sleeper {
    until: number;
    wake: () => void;
}

interface Watcher {
    look: () => void;
    fail: (error: Error) => void;
}

/** The time, and those who wait for something to happen. */
export class Time {
    readonly #sleepers = new Set<Sleeper>();
    readonly #watchers = new Set<Watcher>();
    #isStirred = false;
    #isStopped = false;
    #stuck: NodeJS.Timeout | undefined;

    /** `work` begins what can be begun, and says whether anything is under way. */
    constructor(
        readonly engine: Engine,
        readonly work: () => boolean,
    ) {}

    /** Something has changed: looks for what is to do, once the test has done what it can do at this moment. */
    stir(): void {
        clearTimeout(this.#stuck);
        if (this.#isStirred || this.#isStopped) return;
        this.#isStirred = true;
        setImmediate(() => {
            this.#isStirred = false;
            if (!this.#isStopped) this.#turn();
        });
    }

    async sleep(ms: number, signal?: AbortSignal): Promise<void> {
        await new Promise<void>((wake) => {
            const sleeper = { until: this.engine.now + ms, wake };
            this.#sleepers.add(sleeper);
            signal?.addEventListener("abort", () => this.#sleepers.delete(sleeper));
            this.stir();
        });
    }

    /** Waits until it is true. */
    async until(isTrue: () => boolean, signal?: AbortSignal): Promise<void> {
        signal?.throwIfAborted();
        if (isTrue()) return;
        await new Promise<void>((resolve, reject) => {
            const watcher = {
                look: (): void => {
                    if (isTrue() && this.#watchers.delete(watcher)) resolve();
                },
                fail: (error: Error): void => {
                    if (this.#watchers.delete(watcher)) reject(error);
                },
            };
            this.#watchers.add(watcher);
            signal?.addEventListener("abort", () => {
                watcher.fail(signal.reason as Error);
            });
            this.stir();
        });
    }

    stop(): void {
        this.#isStopped = true;
        clearTimeout(this.#stuck);
    }

    #turn(): void {
        for (const { look } of [...this.#watchers]) look();
        if (this.work() || this.#watchers.size + this.#sleepers.size === 0) return;
        const next = Math.min(this.engine.due(), ...this.#sleepers.values().map(({ until }) => until));
        if (next === Infinity) this.#stuck = setTimeout(this.#giveUp, PATIENCE_MS);
        else this.#skip(next);
    }

    #skip(now: number): void {
        this.engine.advance(now);
        for (const sleeper of [...this.#sleepers]) {
            if (sleeper.until <= now && this.#sleepers.delete(sleeper)) sleeper.wake();
        }
    }

    readonly #giveUp = (): void => {
        const parked = this.engine.rows.filter(({ state }) => state === "parked");
        const reasons = parked.map(({ id, job, waits }) => {
            const keys = waits.filter(({ signal }) => signal !== AWAKE).map(({ key }) => key);
            return `${job.queue} (${id}) waits for ${keys.join(", ")}`;
        });
        const error = new Error(`nothing more will happen: ${reasons.join("; ")}`);
        for (const { fail } of [...this.#watchers]) fail(error);
    };
}

/** What a run says to those who watch it. */

import { Batch } from "../batch.js";
import type { Said } from "../cluster.js";

/** So much may be on its way before the code waits. */
const AHEAD_MAX = 1_000;
const LIMITS = { calls: 1, items: AHEAD_MAX, bytes: 1 << 20, size: (said: Said) => JSON.stringify(said).length };

/** Events on their way. One that is lost is no loss for the run: the journal has the whole value. */
export class Speech {
    readonly #events: Batch<Said, undefined>;
    #last: Promise<void> = Promise.resolve();
    #ahead = 0;
    /** Steps whose last attempts said something. */
    readonly #spoken = new Set<string>();

    constructor(say: (events: Said[]) => Promise<void>) {
        this.#events = new Batch(async (events) => {
            await say(events).catch(() => undefined);
            return events.map(() => undefined);
        }, LIMITS);
    }

    async say(said: Said): Promise<void> {
        if ("data" in said) this.#spoken.add(said.step);
        this.#ahead += 1;
        this.#last = this.#events.add(said).then(() => {
            this.#ahead -= 1;
        });
        if (this.#ahead > AHEAD_MAX) await this.#last;
    }

    /** Resets a step if it has said something, and tells whether it had. */
    takeBack(step: string): boolean {
        const hasSpoken = this.#spoken.delete(step);
        if (hasSpoken) void this.say({ step, reset: true });
        return hasSpoken;
    }

    /** Resolves when all is said. */
    async end(): Promise<void> {
        await this.#last;
    }
}

/** Whether a run computes, or only waits and can be parked. */

/** How long a run is left alone that was parked too early: longer each time. */
const PATIENCE_MS = { first: 1_000, growth: 10, longest: 300_000 };

/** What a run is busy with. */
export class Activity {
    /** How often the run was parked while it did something that nobody knew of. */
    early = 0;
    /** The functions that compute, and the calls that are under way. */
    readonly #busy = { functions: 0, calls: 0 };
    /** Changes whenever something begins. */
    #begun = 0;

    /** `idle` is called when the run only waits. */
    constructor(readonly idle: () => void) {}

    /** Whether a function does something else than waiting. */
    get isComputing(): boolean {
        return this.#busy.functions > 0;
    }

    /** Whether a call is under way, or an entry waits for its turn. */
    get isCalling(): boolean {
        return this.#busy.calls > 0;
    }

    /** Counts what begins or ends. */
    count(what: "functions" | "calls", change: 1 | -1): void {
        this.#busy[what] += change;
        if (change > 0) this.#begun += 1;
        if (!this.#isIdle) return;
        const { early } = this;
        const begun = this.#begun;
        const look = (): void => {
            if (this.#isIdle && this.#begun === begun) this.idle();
        };
        // What ended just now has the code go on first.
        if (early === 0) setImmediate(look);
        else setTimeout(look, Math.min(PATIENCE_MS.first * PATIENCE_MS.growth ** (early - 1), PATIENCE_MS.longest));
    }

    /** Something that the run is busy with. */
    async during<T>(work: () => Promise<T>): Promise<T> {
        this.count("calls", 1);
        try {
            return await work();
        } finally {
            this.count("calls", -1);
        }
    }

    get #isIdle(): boolean {
        return this.#busy.functions + this.#busy.calls === 0;
    }
}

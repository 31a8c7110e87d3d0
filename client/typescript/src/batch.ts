/** How much goes at once. */
export interface Limits<T> {
    calls: number;
    /** Items of a call. */
    items: number;
    /** The size of a call, unless it has one item only. */
    bytes?: number;
    size?: (item: T) => number;
}

/** Gathers what is asked for while a call is under way, or in one moment, into one call. */
export class Batch<T, R> {
    readonly #waiting: { item: T; size: number; resolve: (result: R) => void; reject: (error: unknown) => void }[] = [];
    #calls = 0;

    /** The call gives a result for each item, in order. */
    constructor(
        readonly call: (items: T[]) => Promise<R[]>,
        readonly limits: Limits<T>,
    ) {}

    async add(item: T): Promise<R> {
        // It is measured here, so that an error in that reaches the caller.
        const size = this.limits.size?.(item) ?? 0;
        return await new Promise<R>((resolve, reject) => {
            this.#waiting.push({ item, size, resolve, reject });
            if (this.#waiting.length === 1) setImmediate(() => void this.#next());
        });
    }

    async #next(): Promise<void> {
        if (this.#calls >= this.limits.calls || this.#waiting.length === 0) return;
        const taken = this.#waiting.splice(0, this.#fitting());
        this.#calls += 1;
        if (this.#waiting.length > 0) void this.#next();
        try {
            const results = await this.call(taken.map(({ item }) => item));
            taken.forEach(({ resolve }, at) => {
                resolve(results[at] as R);
            });
        } catch (error) {
            for (const { reject } of taken) reject(error);
        }
        this.#calls -= 1;
        void this.#next();
    }

    /** How many of those that wait go into one call. */
    #fitting(): number {
        const { items, bytes = Infinity } = this.limits;
        let [count, sum] = [0, 0];
        for (const { size } of this.#waiting.slice(0, items)) {
            sum += size;
            if (count > 0 && sum > bytes) break;
            count += 1;
        }
        return count;
    }
}

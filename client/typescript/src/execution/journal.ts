/** What a run has done already, and the way to write down more. */

import { Batch } from "../batch.js";
import type { Answer, Entry, NewEntry } from "../cluster.js";
import { derived, isMark, MARKS } from "./key.js";

/**
 * Steps that end side by side share a call. The next one waits for it, so that the order of the entries is that of the
 * code.
 */
const LIMITS = { calls: 1, items: 1_000 };

/** The journal of a run, as far as this attempt knows it. */
export class Journal {
    readonly #entries = new Map<string, Entry>();
    /** The keys of the journal that the code has not come to yet. */
    readonly #unasked = new Set<string>();
    readonly #writes: Batch<NewEntry, Entry>;
    #last = 0;
    /** The highest number that the server told. Those of entries that this attempt wrote may be higher than guessed. */
    #told = 0;

    constructor(write: (entries: NewEntry[]) => Promise<Answer>) {
        this.#writes = new Batch(async (entries) => {
            const there = (await write(entries)).entries ?? [];
            return entries.map((entry) => {
                const found = there.find(({ key }) => key === entry.key);
                return found === undefined ? this.#add({ ...entry, number: this.#last + 1 }) : this.met(found);
            });
        }, LIMITS);
    }

    /** Adds what the server has. */
    read(entries: readonly Entry[]): void {
        for (const entry of entries) {
            this.met(entry);
            if (!isMark(entry.key)) this.#unasked.add(entry.key);
        }
    }

    find(key: string): Entry | undefined {
        this.#unasked.delete(key);
        return this.#entries.get(key);
    }

    /** Writes an entry, and gives what the journal has under its key: the first one counts. */
    async write(entry: NewEntry): Promise<Entry> {
        return await this.#writes.add(entry);
    }

    /** Adds what the server wrote, or had already. */
    met(entry: Entry): Entry {
        this.#told = Math.max(this.#told, entry.number);
        return this.#add(entry);
    }

    /** Where an entry stands in the order in which the code got its results. */
    placeOf({ key, number }: Entry): number {
        return this.find(derived(key, MARKS.ended))?.number ?? number;
    }

    /** The highest number so far. */
    get last(): number {
        return this.#last;
    }

    get told(): number {
        return this.#told;
    }

    /**
     * What an earlier attempt wrote and this one has not asked for. What a finished step called counts as asked for.
     */
    unasked(): string[] {
        return [...this.#unasked].filter((key) => {
            for (let end = key.lastIndexOf("/"); end > 0; end = key.lastIndexOf("/", end - 1)) {
                const outer = this.#entries.get(key.slice(0, end));
                if (outer !== undefined && outer.began === undefined && !this.#unasked.has(outer.key)) return false;
            }
            return true;
        });
    }

    #add(entry: Entry): Entry {
        this.#entries.set(entry.key, entry);
        this.#last = Math.max(this.#last, entry.number);
        return entry;
    }
}

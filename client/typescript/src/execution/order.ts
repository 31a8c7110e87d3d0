/**
 * Gives the code what the journal has in the journal's order, one entry after the other, so that a race ends in a
 * replay as it did the first time.
 */
export class Order {
    readonly #due: { number: number; ready: Promise<unknown>; deliver: () => void }[] = [];

    /** Resolves when it is this entry's turn. `ready` is what has to be fetched for it. */
    async turn(number: number, ready: Promise<unknown>): Promise<void> {
        await new Promise<void>((deliver) => {
            // A fetch may fail before its turn, and Node ends a process that leaves a rejection unhandled.
            this.#due.push({ number, ready: ready.catch(() => undefined), deliver });
            if (this.#due.length === 1) setImmediate(() => void this.#next());
        });
    }

    async #next(): Promise<void> {
        const first = this.#due.reduce((one, other) => (other.number < one.number ? other : one));
        await first.ready;
        this.#due.splice(this.#due.indexOf(first), 1);
        first.deliver();
        // The code goes on, and asks for more, before the next entry has its turn.
        if (this.#due.length > 0) setImmediate(() => void this.#next());
    }
}

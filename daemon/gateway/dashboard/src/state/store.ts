import { useLayoutEffect, useState } from "preact/hooks";

/** A value outside of the components, which they can follow. */
export class Store<T> {
    private readonly listeners = new Set<(value: T) => void>();

    constructor(public value: T) {}

    set(value: T): void {
        this.value = value;
        for (const listener of [...this.listeners]) listener(value);
    }

    /** Returns the function that stops listening. */
    listen(listener: (value: T) => void): () => void {
        this.listeners.add(listener);
        return () => this.listeners.delete(listener);
    }
}

/** The store's value; the component is drawn again when it changes. */
export function useStore<T>(store: Store<T>): T {
    const [, redraw] = useState({});
    useLayoutEffect(() => store.listen(() => redraw({})), [store]);
    return store.value;
}

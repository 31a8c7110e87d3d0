/** Timers of any length. Those of Node fire at once if they are set to more than 24 days. */

const PART_MS = 1 << 30;

/** Calls back after a time, and gives the function that cancels this. */
export function after(ms: number, callback: () => void): () => void {
    let timer: NodeJS.Timeout;
    const set = (restMs: number): void => {
        timer = restMs > PART_MS ? setTimeout(set, PART_MS, restMs - PART_MS) : setTimeout(callback, restMs);
    };
    set(ms);
    return () => {
        clearTimeout(timer);
    };
}

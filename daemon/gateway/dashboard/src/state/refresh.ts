/** When views read again: when the node tells of a change, at once after an action, and else every few seconds. */
import { followEvents } from "../api/events";
import { sleep } from "../api/http";
import { may } from "../api/session";
import { Store } from "./store";

const POLL_MS = 2_500;
/** Workers and nodes come and go without a change in the log. It is longer than a busy node's pauses. */
const QUIET_MS = 6_000;
const LOOK_MS = 500;
const BROKEN_REST_MS = 5_000;

/** Set for each round of reads. `isForced` includes those that are read seldom; `isBusy` is the cluster's word. */
export const round = new Store({ at: 0, isForced: false, isBusy: false });
/** Whether the node tells of changes, or the timer alone refreshes. */
export const isStreaming = new Store(false);

export function refresh(isForced = true, isBusy = round.value.isBusy): void {
    round.set({ at: performance.now(), isForced, isBusy });
}

/** Keeps the views fresh until the signal ends it. A hidden tab asks for nothing. */
export function keepFresh(signal: AbortSignal): void {
    round.value = { at: performance.now(), isForced: false, isBusy: false };
    const timer = setInterval(() => {
        const isDue = performance.now() - round.value.at >= (isStreaming.value ? QUIET_MS : POLL_MS);
        if (isDue && !document.hidden) refresh(false, false);
    }, LOOK_MS);
    signal.addEventListener("abort", () => clearInterval(timer));
    void (async () => {
        while (!signal.aborted && may("event.follow_changes"))
            await sleep(document.hidden ? LOOK_MS : await listen(signal));
    })();
}

/**
 * Follows the node's changes, and returns how long to rest when that ends. The events of jobs would do too, but while
 * anybody follows those, all nodes note each of them.
 */
async function listen(signal: AbortSignal): Promise<number> {
    const stop = new AbortController();
    document.addEventListener("visibilitychange", () => stop.abort(), { signal: stop.signal });
    try {
        for await (const { name, data } of followEvents("/changes", AbortSignal.any([signal, stop.signal]))) {
            // The first event comes at once, when the views have just read.
            if (!isStreaming.value) isStreaming.set(true);
            else if (name) refresh(false, (JSON.parse(data) as { busy: boolean }).busy);
        }
    } catch {
        // The timer goes on refreshing, and its reads report what is wrong.
    } finally {
        stop.abort();
        isStreaming.set(false);
    }
    return document.hidden ? LOOK_MS : BROKEN_REST_MS;
}

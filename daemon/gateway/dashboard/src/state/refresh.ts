/** When views read again: every few seconds, soon after an event, and at once after an action. */
import { followEvents } from "../api/events";
import { sleep } from "../api/http";
import { Store } from "./store";

const QUIET_MS = 2_500;
const SOONEST_MS = 1_000;
/** Beyond this many events a second the stream costs the node more than it tells the viewer. */
const EVENTS_PER_SECOND_MAX = 200;
const BUSY_REST_MS = 60_000;
const BROKEN_REST_MS = 5_000;

/** Set for each round of reads. `isForced` includes those that are read seldom. */
export const round = new Store({ at: 0, isForced: false });
/** Whether events arrive, or the timer alone refreshes. */
export const isStreaming = new Store(false);

export function refresh(isForced = true): void {
    round.set({ at: performance.now(), isForced });
}

/** Keeps the views fresh until the signal ends it. A hidden tab asks for nothing. */
export function keepFresh(signal: AbortSignal): void {
    let hasNews = false;
    const timer = setInterval(() => {
        if (document.hidden || performance.now() - round.value.at < (hasNews ? SOONEST_MS : QUIET_MS)) return;
        hasNews = false;
        refresh(false);
    }, 200);
    signal.addEventListener("abort", () => clearInterval(timer));
    void (async () => {
        while (!signal.aborted)
            await sleep(document.hidden ? SOONEST_MS : await listen(signal, () => (hasNews = true)));
    })();
}

/** Follows the cluster's events for as long as that is worth it, and returns how long to rest then. */
async function listen(signal: AbortSignal, onNews: () => void): Promise<number> {
    const stop = new AbortController();
    document.addEventListener("visibilitychange", () => stop.abort(), { signal: stop.signal });
    let [second, count] = [0, 0];
    try {
        for await (const event of followEvents("/events", AbortSignal.any([signal, stop.signal]))) {
            if (!isStreaming.value) isStreaming.set(true);
            if (event.name) onNews();
            const now = Math.floor(performance.now() / 1_000);
            [second, count] = [now, now === second ? count + 1 : 1];
            if (count > EVENTS_PER_SECOND_MAX) return BUSY_REST_MS;
        }
    } catch {
        // The timer goes on refreshing, and its reads report what is wrong.
    } finally {
        stop.abort();
        isStreaming.set(false);
    }
    return BROKEN_REST_MS;
}

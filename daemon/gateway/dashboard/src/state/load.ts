import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, get } from "../api/http";
import { round } from "./refresh";

/** The last answer, and why it is not newer. Both are absent before the first answer. */
export interface Loaded<T> {
    data?: T;
    error?: Error;
}

/** For what is large, or changes seldom. */
export const SELDOM_MS = 15_000;

/**
 * Loads now and in each round, one load at a time. `key` names what is loaded; without one nothing is. Rounds are left out
 * for `everyMs` after a load, or for `busyMs` while the cluster is busy.
 */
export function useLoad<T>(key: string | undefined, load: () => Promise<T>, everyMs = 0, busyMs = everyMs): Loaded<T> {
    const [state, setState] = useState<Loaded<T> & { key?: string }>({});
    const latest = useRef({ key, load, everyMs, busyMs });
    latest.current = { key, load, everyMs, busyMs };
    useEffect(() => {
        if (key === undefined) return undefined;
        let [isOver, isLoading, isOutdated] = [false, false, false];
        let loadedAt = -Infinity;
        const run = async (isForced: boolean): Promise<void> => {
            // An effect ends only after the next paint. Until then `load` may be that of another key, or of none.
            if (latest.current.key !== key) return;
            // An answer that was asked for before an action may not show it.
            isOutdated = isLoading && (isOutdated || isForced);
            const pauseMs = round.value.isBusy ? latest.current.busyMs : latest.current.everyMs;
            if (isOver || isLoading || (!isForced && performance.now() - loadedAt < pauseMs)) return;
            isLoading = true;
            const loaded: Loaded<T> = await latest.current.load().then(
                (data) => ({ data }),
                (error: unknown) => ({ error: error as Error }),
            );
            isLoading = false;
            loadedAt = loaded.error ? -Infinity : performance.now();
            show(loaded);
            if (isOutdated) await run(true);
        };
        const show = ({ data, error }: Loaded<T>) => {
            const isGone = error instanceof ApiError && error.status === 404;
            if (isOver) return;
            setState((old) => ({ key, error, data: data ?? (old.key === key && !isGone ? old.data : undefined) }));
        };
        void run(true);
        const stop = round.listen(({ isForced }) => void run(isForced));
        return () => {
            isOver = true;
            stop();
        };
    }, [key]);
    return state.key === key ? state : {};
}

export function useGet<T>(path: string | undefined, everyMs = 0, busyMs = everyMs): Loaded<T> {
    return useLoad(path, () => get<T>(path ?? ""), everyMs, busyMs);
}

import { useEffect, useState } from "preact/hooks";
import { followEvents, type ServerEvent } from "../api/events";
import { ApiError, sleep } from "../api/http";

const AGAIN_MS = 2_000;

/**
 * Folds the events at an address into a value, and goes on behind the last one when the connection breaks. It ends with
 * the event `end`. A hidden tab gives its connection back, since a browser has only six for all tabs of a node.
 */
export function useStream<T>(address: string, initial: T, fold: (value: T, event: ServerEvent) => T): T {
    const [value, setValue] = useState(initial);
    useEffect(() => {
        const gone = new AbortController();
        let connection = new AbortController();
        document.addEventListener("visibilitychange", () => connection.abort(), { signal: gone.signal });
        let after: string | undefined;
        const follow = async (): Promise<boolean> => {
            connection = new AbortController();
            for await (const event of followEvents(address, AbortSignal.any([gone.signal, connection.signal]), after)) {
                after = event.id ?? after;
                if (event.name) setValue((old) => fold(old, event));
                if (event.name === "end") return true;
            }
            return false;
        };
        const isFinal = (error: unknown) => error instanceof ApiError && [400, 403, 404].includes(error.status);
        void (async () => {
            while (!gone.signal.aborted && (document.hidden || !(await follow().catch(isFinal)))) await sleep(AGAIN_MS);
        })();
        return () => gone.abort();
    }, [address]);
    return value;
}

/** The arrivals and completions that autoscaling remembers: the only history of rates that nodes keep. */
import { ApiError, get, path } from "../../api/http";
import type { ScalingHistoryAnswer as History } from "../../api/schema";
import { type Loaded, useLoad } from "../../state/load";
import type { Point } from "../../state/samples";

const EVERY_MS = 60_000;
const POINTS_MAX = 180;

/** The histories of those of the types that have one. */
export function useHistories(types: string[]): Loaded<History[]> {
    const load = async () => {
        const histories = [];
        for (const type of types) {
            try {
                histories.push(await get<History>(path`/scaling/${type}/history`));
            } catch (error) {
                if (!(error instanceof ApiError && error.status === 404)) throw error;
            }
        }
        return histories;
    };
    return useLoad(`types ${types.join()}`, load, EVERY_MS);
}

/** Jobs a second of all histories together, over the last `spanMs` or as far as any goes back. */
export function perSecond(histories: History[], field: "arrivals" | "completed", spanMs: number): Point[] {
    const [first] = histories;
    if (!first) return [];
    const ticks = Math.min(
        Math.ceil(spanMs / first.tick_ms),
        Math.max(...histories.map((each) => each[field]?.length ?? 0)),
    );
    const step = Math.ceil(ticks / POINTS_MAX);
    const points: Point[] = [];
    for (let back = 0; step > 0 && back + step <= ticks; back += step) {
        const counts = histories.flatMap((each) => each[field]?.slice(-back - step, -back || undefined) ?? []);
        const jobs = counts.reduce((sum, count) => sum + count, 0);
        points.unshift([Date.parse(first.at) - back * first.tick_ms, (jobs * 1_000) / (step * first.tick_ms)]);
    }
    return points;
}

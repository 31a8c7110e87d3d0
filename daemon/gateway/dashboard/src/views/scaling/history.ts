/** The arrivals that autoscaling remembers, which are what its forecast is about. */
import { ApiError, get, path } from "../../api/http";
import type { ScalingHistoryAnswer as History } from "../../api/schema";
import type { Point } from "../../figures/Chart";
import { useLoad } from "../../state/load";

const EVERY_MS = 60_000;
const POINTS_MAX = 180;

/** The history of a type, if it has one. */
export function useHistory(type: string | undefined): History | null | undefined {
    const load = () =>
        get<History>(path`/scaling/${type ?? ""}/history`).catch((error: unknown) => {
            if (error instanceof ApiError && error.status === 404) return null;
            throw error;
        });
    return useLoad(type, load, EVERY_MS).data;
}

/** Arrivals a second, over the last `spanMs` or as far as the history goes back. */
export function perSecond({ arrivals, tick_ms, at }: History, spanMs: number): Point[] {
    const ticks = Math.min(Math.ceil(spanMs / tick_ms), arrivals.length);
    const step = Math.ceil(ticks / POINTS_MAX);
    const points: Point[] = [];
    for (let back = 0; step > 0 && back + step <= ticks; back += step) {
        const jobs = arrivals.slice(-back - step, -back || undefined).reduce((sum, count) => sum + count, 0);
        points.unshift([Date.parse(at) - back * tick_ms, (jobs * 1_000) / (step * tick_ms)]);
    }
    return points;
}

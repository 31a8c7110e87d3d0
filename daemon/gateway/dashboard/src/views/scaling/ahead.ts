/** A forecast as a line over time. */
import type { ForecastPointAnswer, ScalingEventAnswer } from "../../api/schema";
import type { Point } from "../../figures/Chart";

/**
 * Points are minutes apart, and each has the highest load that is announced since the one before. Joined as they are, they
 * would reach an event's load late and keep it too long, so the line steps where an event begins and ends.
 */
export function ahead(
    points: ForecastPointAnswer[],
    field: "p50" | "p90" | "agents",
    events: ScalingEventAnswer[],
): Point[] {
    const spans = events.map(({ from, until }) => [Date.parse(from), Date.parse(until)] as const);
    const isAnnounced = (from: number, to: number) => spans.some(([begins, ends]) => begins <= to && ends > from);
    const all = points.map((point): Point => [Date.parse(point.at), point[field]]);
    const calm = all.filter(([at], index) => !isAnnounced(all[index - 1]?.[0] ?? Date.now(), at));
    const [first = 0, last = 0] = [all[0]?.[0], all.at(-1)?.[0]];
    const edges = spans.flat().flatMap((edge) => (edge > first && edge <= last ? [edge - 1, edge] : []));
    return [...all.map(([at]) => at), ...edges]
        .sort((a, b) => a - b)
        .flatMap((time): Point[] => {
            const point = isAnnounced(time, time)
                ? all.find(([at]) => at >= time)
                : (calm.findLast(([at]) => at <= time) ?? calm[0]);
            return point ? [[time, point[1]]] : [];
        });
}

import { useState } from "preact/hooks";
import type { Tone } from "../ui/Badge";
import { compact } from "../ui/format";
import { useWidth } from "./width";

/** A time, and the value then. */
export type Point = [number, number];

export interface Series {
    name: string;
    tone: Tone;
    points: Point[];
    /** The shade reaches down to these points, and else to zero. */
    floor?: Point[];
    /** A dashed line has no shade. */
    isDashed?: boolean;
}

/** A time that is shaded, as far as the series reach into it. */
export interface Period {
    name: string;
    from: number;
    to: number;
}

const [LEFT, RIGHT, TOP, BOTTOM] = [46, 6, 8, 22];
const SPAN_MIN_MS = 20_000;

/** The next round number, whose half is round too. */
function ceiling(value: number): number {
    const power = 10 ** Math.floor(Math.log10(Math.max(value, 1)));
    const steps = power < 10 ? [2, 4, 6, 8] : [1, 1.2, 1.6, 2, 3, 4, 5, 6, 8];
    return power * (steps.find((step) => step * power >= value) ?? 10);
}

function clock(at: number, spanMs: number): string {
    const [second, weekday] = [
        spanMs < 600_000 ? "2-digit" : undefined,
        spanMs > 43_200_000 ? "short" : undefined,
    ] as const;
    return new Date(at).toLocaleTimeString(undefined, {
        weekday,
        hour: "2-digit",
        minute: "2-digit",
        second,
        hourCycle: "h23",
    });
}

/** Values over time. The legend tells the last ones, or those below the pointer. */
export function Chart({
    series,
    periods = [],
    now,
    format = compact,
    height = 140,
}: {
    series: Series[];
    periods?: Period[];
    /** Marked, where the series reach into the future. */
    now?: number;
    format?: (value: number) => string;
    height?: number;
}) {
    const [ref, width] = useWidth();
    const [pointer, setPointer] = useState<number>();
    const all = series.flatMap(({ points }) => points);
    const end = all.length ? Math.max(...all.map(([at]) => at)) : Date.now();
    const span = Math.max(SPAN_MIN_MS, ...all.map(([at]) => end - at));
    const peak = Math.max(0, ...all.map(([, value]) => value));
    const [top, inner] = [ceiling(peak), Math.max(1, width - LEFT - RIGHT)];
    const x = (at: number) => LEFT + inner * (1 - (end - at) / span);
    const y = (value: number) => TOP + (height - TOP - BOTTOM) * (1 - value / top);
    const shaded = periods.filter(({ from, to }) => from < end && to > end - span);
    const line = (points: Point[]) =>
        points.map(([at, value]) => `${x(at).toFixed(1)},${y(value).toFixed(1)}`).join(" ");
    const pointed = pointer === undefined ? undefined : end - span * (1 - (pointer - LEFT) / inner);
    // The axis tells the time below the pointer, or else those of its ends.
    const times = pointer !== undefined ? [(pointer - LEFT) / inner] : inner < 260 ? [0, 1] : [0, 0.5, 1];
    const told = ({ points }: Series) => {
        const point = points.findLast(([at]) => at <= (pointed ?? Infinity));
        return point ? format(point[1]) : "–";
    };
    const move = (event: PointerEvent) => {
        const offset = event.clientX - (ref.current?.getBoundingClientRect().left ?? 0);
        setPointer(offset < LEFT ? undefined : Math.min(offset, LEFT + inner));
    };
    return (
        <div class="chart" ref={ref}>
            <p class="legend">
                {series.map((each) => (
                    <span key={each.name} class={`${each.tone} ${each.isDashed ? "dashed" : ""}`}>
                        {each.name} <strong>{told(each)}</strong>
                    </span>
                ))}
                {shaded.map(({ name }) => (
                    <span key={name} class="warn period">
                        {name}
                    </span>
                ))}
            </p>
            <svg
                height={height}
                role="img"
                aria-label={`${series.map(({ name }) => name).join(", ")} over time; at most ${format(peak)}`}
                onPointerMove={move}
                onPointerLeave={() => setPointer(undefined)}
            >
                {shaded.map(({ name, from, to }) => {
                    const [left, right] = [x(Math.max(from, end - span)), x(Math.min(to, end))];
                    return (
                        <rect
                            key={name}
                            class="warn"
                            x={left}
                            width={Math.max(2, right - left)}
                            y={TOP}
                            height={y(0) - TOP}
                        />
                    );
                })}
                {[0, top / 2, top].map((value) => (
                    <g key={value}>
                        <line x1={LEFT} x2={LEFT + inner} y1={y(value)} y2={y(value)} />
                        <text x={LEFT - 8} y={y(value) + 4} text-anchor="end">
                            {format(value)}
                        </text>
                    </g>
                ))}
                {times.map((share) => (
                    <text
                        key={share}
                        x={LEFT + inner * share}
                        y={height - 4}
                        text-anchor={share < 0.2 ? "start" : share > 0.8 ? "end" : "middle"}
                    >
                        {clock(end - span * (1 - share), span)}
                    </text>
                ))}
                {now !== undefined && now > end - span && now < end && (
                    <g class="now">
                        <line x1={x(now)} x2={x(now)} y1={TOP} y2={y(0)} />
                        <text x={x(now) + 4} y={TOP + 12}>
                            now
                        </text>
                    </g>
                )}
                {series.map(({ name, tone, points, floor, isDashed }) => (
                    <g key={name} class={tone}>
                        {!isDashed && (
                            <polygon
                                points={line([
                                    ...points,
                                    ...(floor ?? points.map(([at]): Point => [at, 0])).toReversed(),
                                ])}
                            />
                        )}
                        <polyline class={isDashed ? "dashed" : undefined} points={line(points)} />
                        {points.slice(-1).map(([at, value]) => (
                            <circle key="last" cx={x(at)} cy={y(value)} r={3} />
                        ))}
                    </g>
                ))}
                {pointer !== undefined && <line class="pointer" x1={pointer} x2={pointer} y1={TOP} y2={y(0)} />}
            </svg>
        </div>
    );
}

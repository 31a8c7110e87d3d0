/** Numbers and times in words. */

const whole = new Intl.NumberFormat("en");
const short = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

export function count(value: number): string {
    return whole.format(value);
}

/** At most three digits: 0.25, 12.5, 1.2K. */
export function compact(value: number): string {
    return short.format(Math.round(value * 100) / 100);
}

export function plural(value: number, noun: string): string {
    return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

export function duration(ms: number): string {
    if (ms < 1_000) return `${Math.max(0, Math.round(ms))} ms`;
    const units = [
        [86_400_000, "d"],
        [3_600_000, "h"],
        [60_000, "min"],
    ] as const;
    const [size, unit] = units.find(([size]) => ms >= size) ?? [1_000, "s"];
    return `${Number((ms / size).toFixed(ms < 10 * size ? 1 : 0))} ${unit}`;
}

export function relative(time: string): string {
    const ms = Date.now() - Date.parse(time);
    if (Math.abs(ms) < 1_000) return "now";
    const span = duration(Math.round(Math.abs(ms) / 1_000) * 1_000);
    return ms > 0 ? `${span} ago` : `in ${span}`;
}

/** How long something took, or has taken so far. */
export function elapsed(from: string, to: string | null | undefined): string {
    return duration((to ? Date.parse(to) : Date.now()) - Date.parse(from));
}

export function dateTime(time: string): string {
    return new Date(time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });
}

export function bytes(size: number): string {
    const power = Math.min(4, Math.floor(Math.log2(Math.max(1, size)) / 10));
    return `${Number((size / 1024 ** power).toFixed(1))} ${["B", "KiB", "MiB", "GiB", "TiB"][power] ?? ""}`;
}

/** The node's lower-case phrase as a sentence. */
export function sentence(text: string): string {
    return text.charAt(0).toUpperCase() + text.slice(1) + (/[.?!]$/.test(text) ? "" : ".");
}

/** JSON that keeps whole numbers beyond 2^53 as they were written, where the browser can: payloads hold such ids. */

const exact = JSON as { rawJSON?: (text: string) => unknown };

export function parseJson(text: string): unknown {
    if (!/\d{16}/.test(text)) return JSON.parse(text);
    return JSON.parse(text, (_, value: unknown, context?: { source?: string }) => {
        const source = context?.source ?? "";
        return /^-?\d+$/.test(source) && !Number.isSafeInteger(value) ? (exact.rawJSON?.(source) ?? value) : value;
    });
}

export function prettyJson(value: unknown): string {
    return value === undefined ? "" : JSON.stringify(value, null, 2);
}

export function isObject(value: unknown): value is Record<string, unknown> {
    return typeof value === "object" && value !== null && !Array.isArray(value);
}

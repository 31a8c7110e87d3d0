/**
 * Errors as the journal keeps them. The code gets them in this form from the start, so that a replay does not meet
 * another kind of error than the first time.
 */

import { inspect } from "node:util";

import { BravoError, Fail, RunFailed, Unknown } from "../errors.js";

/** The most that is kept of a message or a stack, and of the fields that a program gave its error. */
const LENGTH_MAX = { text: 4_096, fields: 16_384 };

interface Failure {
    /** Its name. */
    type: string;
    detail: string;
    stack?: string | undefined;
    /** What the error has besides, such as a status or a code. */
    fields?: Record<string, unknown>;
}

const KINDS: Record<string, new (message?: string) => Error> = {
    TypeError,
    RangeError,
    SyntaxError,
    ReferenceError,
    Fail,
    Unknown,
};

/** What the journal keeps of whatever was thrown. */
export function failure(error: unknown): Failure {
    if (!(error instanceof Error)) return { type: "Error", detail: text(describe(error)) };
    const { name, message, stack } = error;
    return { type: name, detail: text(message), stack: stack && text(stack), ...fields(error) };
}

/** Whatever was thrown, as text. `String` throws for some values, such as objects without a prototype. */
export function describe(error: unknown): string {
    try {
        return String(error);
    } catch {
        return inspect(error);
    }
}

/** The error that the journal has. That of a child is the server's. */
export function errorOf(kept: unknown): Error {
    if (!("type" in (kept as object))) return refusal(RunFailed, kept);
    const { type, detail, stack, fields = {} } = kept as Failure;
    if (type === "RunFailed") return refusal(RunFailed, fields);
    if (type === "BravoError") return refusal(BravoError, fields);
    const error = new (KINDS[type] ?? Error)(detail);
    if (error.name !== type) Object.defineProperty(error, "name", { value: type, configurable: true });
    if (stack !== undefined) Object.defineProperty(error, "stack", { value: stack, configurable: true });
    return Object.assign(error, fields);
}

function refusal(kind: typeof BravoError, fields: unknown): BravoError {
    const { code = "internal", detail = "", retryAfterMs } = fields as Partial<BravoError>;
    return new kind(code, detail, retryAfterMs);
}

function fields(error: Error): { fields?: Record<string, unknown> } {
    const { name, message, stack, cause, ...others } = error as unknown as Record<string, unknown>;
    try {
        const json = JSON.stringify(others);
        return json === "{}" || json.length > LENGTH_MAX.fields ? {} : { fields: JSON.parse(json) as typeof others };
    } catch {
        return {};
    }
}

/** Halves of characters, which strings of this language may have, are no text to the server. */
function text(long: string): string {
    return Buffer.from(long.slice(0, LENGTH_MAX.text)).toString();
}

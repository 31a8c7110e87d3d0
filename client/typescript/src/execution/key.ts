/**
 * The keys of a journal. They follow from what is called with what, so a program in another order finds its entries.
 */

import { createHash } from "node:crypto";

import { payloadOf } from "../payload.js";

/** The longest key that the journal takes. */
const KEY_BYTES_MAX = 500;
/** The most that the keys of what a step calls begin with. */
const PATH_BYTES_MAX = 200;

/** Names of derived entries that only guide a replay. */
export const MARKS = {
    /** The place where a step that is done once ended. Its own entry keeps the number of its beginning. */
    ended: "~ended",
    /** A pause has begun. The value is how many milliseconds were left. */
    paused: "~paused",
    /** A cancel of the run interrupted the step. */
    cancelled: "~cancelled",
};

/** Whether the key is that of a mark. */
export function isMark(key: string): boolean {
    return Object.values(MARKS).some((name) => key.endsWith(`/${name}`));
}

/** The key of a call: the task's name and a digest of the arguments. */
export function keyOf(name: string, args: readonly unknown[]): string {
    return `${name}:${digest(canonical(payloadOf(args)))}`;
}

/** What the keys begin with of all that a step calls. */
export function pathOf(key: string): string {
    return `${Buffer.byteLength(key) <= PATH_BYTES_MAX ? key : digest(key)}/`;
}

/** The key of an entry about another one, such as a pause of a step. */
export function derived(key: string, name: string): string {
    const whole = `${key}/${name}`;
    return Buffer.byteLength(whole) <= KEY_BYTES_MAX ? whole : `${digest(key)}/${name}`;
}

/** The same key for the second time, the third and so on. */
export function counted(key: string, count: number): string {
    return count === 1 ? key : `${key}#${count}`;
}

/** The first 16 hexadecimal digits of a text's SHA-256. */
export function digest(text: string): string {
    return createHash("sha256").update(text).digest("hex").slice(0, 16);
}

/** JSON that does not depend on the order in which an object got its fields. */
function canonical(value: unknown): string {
    try {
        return JSON.stringify(value, (_, part: unknown) => {
            if (typeof part === "bigint") return String(part);
            if (typeof part !== "object" || part === null || Array.isArray(part)) return part;
            return Object.fromEntries(Object.entries(part).sort(([one], [other]) => (one < other ? -1 : 1)));
        });
    } catch {
        // What contains itself is told apart by its place among the calls of the task.
        return "";
    }
}

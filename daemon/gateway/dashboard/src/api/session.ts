/** The caller's key, and its rights. */
import { Store } from "../state/store";
import type { CallerAnswer } from "./schema";

/** The key is kept until the tab is closed, and goes nowhere but into the header. */
const KEPT = "bravo-key";

/** A call, as the audit log names it: `queue.purge`. */
export type Right = `${string}.${string}`;

interface Session {
    /** While it is `locked` nothing is asked for: each call without a key would be noted as refused. */
    phase: "starting" | "locked" | "open";
    wasKeyRefused?: boolean;
    caller?: CallerAnswer;
}

export const session = new Store<Session>({ phase: "starting" });

export function apiKey(): string | null {
    return sessionStorage.getItem(KEPT);
}

export function keepKey(key: string): void {
    sessionStorage.setItem(KEPT, key);
}

/** Forgets the key, and asks for another one. */
export function lock(wasKeyRefused = false): void {
    sessionStorage.removeItem(KEPT);
    if (session.value.phase !== "locked") session.set({ phase: "locked", wasKeyRefused });
}

/** If the node could not say who the caller is, everything is offered, and the node refuses what it must. */
export function may(right: Right | undefined): boolean {
    return right === undefined || (session.value.caller?.actions.includes(right) ?? true);
}

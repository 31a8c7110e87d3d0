/** The caller's key, and what is known of its rights. */
import { Store } from "../state/store";

/** The key is kept until the tab is closed, and goes nowhere but into the header. */
const KEPT = "bravo-key";

/** `read-all` and `admin-all` are the roles `read` and `admin` of a key that is for all projects. */
export type Right = "enqueue" | "read-all" | "admin" | "admin-all";

interface Session {
    /** While it is `locked` nothing is asked for: each call without a key would be noted as refused. */
    phase: "starting" | "locked" | "open";
    wasKeyRefused?: boolean;
    /** No call tells a key's roles, so these are learned from refusals. */
    lacks: Right[];
}

export const session = new Store<Session>({ phase: "starting", lacks: [] });

export function apiKey(): string | null {
    return sessionStorage.getItem(KEPT);
}

export function keepKey(key: string): void {
    sessionStorage.setItem(KEPT, key);
}

/** Forgets the key, and asks for another one. */
export function lock(wasKeyRefused = false): void {
    sessionStorage.removeItem(KEPT);
    if (session.value.phase !== "locked") session.set({ phase: "locked", wasKeyRefused, lacks: [] });
}

export function noteLack(right: Right): void {
    if (!session.value.lacks.includes(right)) session.set({ ...session.value, lacks: [...session.value.lacks, right] });
}

export function may(right: Right | undefined): boolean {
    const needed: (Right | undefined)[] = right === "admin-all" ? [right, "admin", "read-all"] : [right];
    return !session.value.lacks.some((lacking) => needed.includes(lacking));
}

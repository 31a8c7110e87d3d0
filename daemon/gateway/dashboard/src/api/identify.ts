import { forgetRefusals, get, sleep } from "./http";
import type { CallerAnswer } from "./schema";
import { session } from "./session";

/** A node that is cut off cannot look up keys, and must be shown all the same. */
const PATIENCE_MS = 1_500;

/** Finds out whether a key is needed, and what its holder may do. */
export async function identify(): Promise<void> {
    forgetRefusals();
    session.set({ phase: "starting" });
    const told = get<CallerAnswer>("/caller").then((caller) => {
        if (session.value.phase !== "locked") session.set({ phase: "open", caller });
    });
    await Promise.race([told.catch(() => undefined), sleep(PATIENCE_MS)]);
    if (session.value.phase === "starting") session.set({ phase: "open" });
}

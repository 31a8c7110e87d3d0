import { samples } from "../state/samples";
import { ApiError, forgetRefusals, get, sleep } from "./http";
import { noteLack, type Right, session } from "./session";

/** A cluster without a leader cannot list keys, and must be shown all the same. */
const PATIENCE_MS = 1_500;

async function learn(path: string, right: Right): Promise<void> {
    await get(path).catch((error: unknown) => {
        if (error instanceof ApiError && error.status === 403) noteLack(right);
    });
}

/** Finds out whether a key is needed, whether it is an administrator's, and whether it is for all projects. */
export async function identify(): Promise<void> {
    forgetRefusals();
    samples.set([]);
    session.set({ phase: "starting", lacks: [] });
    const learned = learn("/cluster", "read-all").then(async () => {
        if (session.value.phase !== "locked") await learn("/keys?limit=1", "admin");
    });
    await Promise.race([learned, sleep(PATIENCE_MS)]);
    if (session.value.phase === "starting") session.set({ ...session.value, phase: "open" });
}

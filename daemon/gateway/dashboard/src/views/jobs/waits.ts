/** A list does not say which jobs are runs, but the reason of a blocked job does. */
import { get, path } from "../../api/http";
import type { JobAnswer, WhyAnswer } from "../../api/schema";
import { SELDOM_MS, useLoad } from "../../state/load";
import { sentence } from "../../ui/format";

/** A sentence for each blocked job, by its id. Each takes a call, so they are read seldom. */
export function useWaits(jobs: JobAnswer[]): Map<string, string | undefined> {
    const ids = jobs.filter(({ state }) => state === "blocked").map(({ id }) => id);
    const load = () => Promise.all(ids.map(async (id) => [id, await waitOf(id)] as const));
    return new Map(useLoad(ids.join() || undefined, load, SELDOM_MS, 4 * SELDOM_MS).data);
}

async function waitOf(id: string): Promise<string | undefined> {
    // The job may be gone or have gone on since the list was read.
    const why = await get<WhyAnswer>(path`/jobs/${id}/why?consistency=stale`).catch(() => undefined);
    if (!why || why.reason === "not_waiting") return undefined;
    return sentence(why.detail.replace(/^it waits /, "a run that waits "));
}

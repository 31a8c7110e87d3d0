/** Workflows that hang are found by the queues that hold them up, so a cluster without such queues is asked nothing. */
import { get, path } from "../../api/http";
import type { JobListAnswer, QueueAnswer, WorkflowAnswer } from "../../api/schema";
import { SELDOM_MS, useLoad } from "../../state/load";
import { search } from "../../state/route";

const QUEUES_MAX = 3;
const JOBS_MAX = 10;
const NAMES_MAX = 100;

export interface Held {
    id: string;
    name: string;
    queue: string;
}

/** A workflow's answer has all its results, so it is read once for its name. */
const names = new Map<string, string>();

/** Of the first of these queues, the workflow that has waited longest in each. */
export function useHeld(stuck: QueueAnswer[]): Held[] {
    const queues = stuck.slice(0, QUEUES_MAX).map(({ name }) => name);
    const load = async () => (await Promise.all(queues.map(heldIn))).flat();
    return useLoad(queues.join(), load, SELDOM_MS, 2 * SELDOM_MS).data ?? [];
}

async function heldIn(queue: string): Promise<Held[]> {
    const { jobs } = await get<JobListAnswer>(`/jobs${search({ queue, state: "ready", limit: JOBS_MAX })}`);
    // Producers may write any name there.
    const id = jobs.find(({ workflow_id }) => /^w\d+-\d+$/.test(workflow_id ?? ""))?.workflow_id;
    if (!id) return [];
    if (names.size >= NAMES_MAX) names.clear();
    const name = names.get(id) ?? (await get<WorkflowAnswer>(path`/workflows/${id}`)).name;
    names.set(id, name);
    return [{ id, name, queue }];
}

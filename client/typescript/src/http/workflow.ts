/** What a workflow has left. */

import type { Api } from "../api.js";
import type { EndedWorkflow } from "../cluster.js";
import { RunFailed } from "../errors.js";

/** A workflow, over or not. */
export interface WorkflowAnswer {
    status: EndedWorkflow["status"] | "pending" | "running" | "paused";
    project_id: string;
    error?: string | null;
    tasks: TaskAnswer[];
}

interface TaskAnswer {
    id: string;
    result?: unknown;
    result_left_out?: boolean;
}

/** The workflow at this path, if it is over. Results for which its answer had no room are read one by one. */
export async function workflowOver(api: Api, path: string, found: WorkflowAnswer): Promise<EndedWorkflow | undefined> {
    const { status, project_id, error = null } = found;
    if (status === "failed" || status === "cancelled") return { status, project_id, error, results: {} };
    if (status !== "succeeded") return undefined;
    const results = found.tasks.map(async (task): Promise<[string, unknown]> => {
        const { result = null, result_left_out } = task.result_left_out
            ? await api.get<TaskAnswer>(`${path}/tasks/${encodeURIComponent(task.id)}`)
            : task;
        if (result_left_out !== true) return [task.id, result];
        throw new RunFailed("payload_too_large", `the result of task ${task.id} can only be read item by item`);
    });
    return { status, project_id, error, results: Object.fromEntries(await Promise.all(results)) };
}

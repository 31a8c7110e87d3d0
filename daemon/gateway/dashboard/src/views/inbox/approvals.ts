import { get, path } from "../../api/http";
import type { TaskAnswer, WorkflowAnswer, WorkflowListAnswer } from "../../api/schema";
import { type Loaded, SELDOM_MS, useLoad } from "../../state/load";

/** No call lists approvals, so the newest workflows are read one by one; large ones are left out. */
export const WORKFLOWS_MAX = 20;
export const TASKS_MAX = 200;

export function useApprovals(): Loaded<{ workflow: WorkflowAnswer; task: TaskAnswer }[]> {
    const load = async () => {
        const { workflows } = await get<WorkflowListAnswer>(`/workflows?status=running&limit=${WORKFLOWS_MAX}`);
        const found = [];
        for (const { id } of workflows.filter((workflow) => workflow.tasks_total <= TASKS_MAX)) {
            const workflow = await get<WorkflowAnswer>(path`/workflows/${id}`);
            const waiting = workflow.tasks?.filter((task) => task.blocked_on?.includes("approval")) ?? [];
            found.push(...waiting.map((task) => ({ workflow, task })));
        }
        return found;
    };
    return useLoad("approvals", load, SELDOM_MS);
}

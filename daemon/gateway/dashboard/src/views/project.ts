/** Artifacts and webhooks are listed for one project at a time. */
import type { JobListAnswer, WorkflowListAnswer } from "../api/schema";
import { useGet } from "../state/load";
import { route } from "../state/route";

/**
 * The project that the address names, and others to choose from. No call lists projects, so they are those of some
 * workflows and jobs. The first of them is shown at first, which is the right one for a key of one project.
 */
export function useProject(): { project?: string; projects: string[] } {
    const workflows = useGet<WorkflowListAnswer>("/workflows?limit=50", Infinity);
    const jobs = useGet<JobListAnswer>("/jobs?limit=50", Infinity);
    const projects = [
        ...new Set([...(workflows.data?.workflows ?? []), ...(jobs.data?.jobs ?? [])].map((each) => each.project_id)),
    ];
    const isRead = [workflows, jobs].every(({ data, error }) => data ?? error);
    return { project: route.value.query.project ?? (isRead ? (projects[0] ?? "default") : undefined), projects };
}

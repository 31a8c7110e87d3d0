/** What each task of a workflow does or waits for, in words. */
import { path } from "../../api/http";
import type { TaskAnswer, TaskWhy, WhyAnswer, WorkflowAnswer, WorkflowWhyAnswer } from "../../api/schema";
import { useGet } from "../../state/load";
import { type Tone, toneOf } from "../../ui/Badge";
import { elapsed, plural, relative } from "../../ui/format";

/** Reasons by the id of the task. */
export type Whys = Map<string, TaskWhy>;

/** Reasons that pass by themselves. */
const PASSING = ["not_waiting", "behind", "scheduled", "timer", "child", "starting"];

const BRIEFLY: Record<string, string> = {
    not_waiting: "With a worker",
    starting: "About to begin",
    no_workers: "No worker for its queue",
    no_matching_worker: "No worker has its labels",
    behind: "Waits its turn",
    concurrency_limited: "Held by a concurrency limit",
    rate_limited: "Held by a rate limit",
    paused: "Held by a pause",
    workflow_paused: "Held by a pause",
    backoff: "Failed; will be tried again",
    breaker_open: "Held by an open breaker",
    answer: "Waits for an answer",
    approval: "Waits for approval",
    child: "Waits for its children",
};

export function isHeld({ reason }: WhyAnswer): boolean {
    return !PASSING.includes(reason);
}

/** The reasons of the tasks that are under way; a task is `ready` while its job waits for a worker. */
export function useWhys({ id, finished_at, tasks }: WorkflowAnswer): Whys {
    const open = new Set(tasks?.filter(({ state }) => state === "ready" || state === "running").map(({ id }) => id));
    const whys =
        useGet<WorkflowWhyAnswer>(finished_at ? undefined : path`/workflows/${id}/why?consistency=stale`).data?.tasks ??
        [];
    return new Map(whys.filter(({ task_id }) => open.has(task_id)).map((why) => [why.task_id, why]));
}

export function standing(task: TaskAnswer, whys: Whys): { tone: Tone; text: string } {
    const { state, started_at, finished_at, items, workflow_id } = task;
    const why = whys.get(task.id);
    const done = items && `${items.done} of ${plural(items.total, "item")} done`;
    if (why && isHeld(why)) return { tone: "warn", text: done ? `${briefly(why)}; ${done}` : briefly(why) };
    if (why) return { tone: "busy", text: done ?? (workflow_id ? `Runs ${workflow_id}` : briefly(why)) };

    const before = (task.blocked_on ?? []).flatMap((what) => /^task (.*)/.exec(what)?.[1] ?? []);
    if (before.length)
        return {
            tone: "idle",
            text: `After ${before.length > 2 ? plural(before.length, "task") : before.join(" and ")}`,
        };
    const took = started_at && finished_at && state === "succeeded" ? ` in ${elapsed(started_at, finished_at)}` : "";
    return { tone: toneOf(state), text: state.charAt(0).toUpperCase() + state.slice(1) + took };
}

export function briefly({ reason, detail, signal, until }: WhyAnswer & Pick<TaskWhy, "signal">): string {
    if (reason === "workflow_signal") return `Waits for the signal ${signal ?? ""}`;
    if (reason === "timer" && until) return `Goes on ${relative(until)}`;
    return BRIEFLY[reason] ?? detail.charAt(0).toUpperCase() + detail.slice(1);
}

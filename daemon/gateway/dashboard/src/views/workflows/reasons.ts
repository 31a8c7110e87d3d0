/** What each task of a workflow does or waits for, in words. */
import { get, path } from "../../api/http";
import type { TaskAnswer, WhyAnswer, WorkflowAnswer } from "../../api/schema";
import { useLoad } from "../../state/load";
import { type Tone, toneOf } from "../../ui/Badge";
import { elapsed, plural } from "../../ui/format";

/** Each reason is a call. */
const ASKED_MAX = 12;

/** Reasons by the id of the job. */
export type Whys = Map<string, WhyAnswer>;

const BRIEFLY: Record<string, string> = {
    no_workers: "No worker for its queue",
    no_matching_worker: "No worker has its labels",
    behind: "Waits its turn",
    concurrency_limited: "Held by a concurrency limit",
    rate_limited: "Held by a rate limit",
    paused: "Held by a pause",
    backoff: "Failed; will be tried again",
    breaker_open: "Held by an open breaker",
    answer: "Waits for an answer",
};

/** A task is `ready` while its job waits for a worker. */
export function isUnderWay({ state }: TaskAnswer): boolean {
    return state === "ready" || state === "running";
}

/** Asks why the jobs of tasks wait, that of the chosen task first. */
export function useWhys(workflow: WorkflowAnswer, chosen: string | undefined): Whys {
    const load = async () => {
        const open = (workflow.tasks ?? []).filter(isUnderWay);
        const jobs = open
            .sort((a, b) => Number(b.id === chosen) - Number(a.id === chosen))
            .flatMap((task) => task.job_id ?? []);
        const whys: Whys = new Map();
        for (const job of jobs.slice(0, ASKED_MAX)) whys.set(job, await get<WhyAnswer>(path`/jobs/${job}/why`));
        return whys;
    };
    return useLoad(workflow.id, load).data ?? new Map<string, WhyAnswer>();
}

/** The rest of each entry of `blocked_on` that is of this kind. */
export function blockers(task: TaskAnswer, kind: "task" | "signal"): string[] {
    return (task.blocked_on ?? [])
        .filter((what) => what.startsWith(`${kind} `))
        .map((what) => what.slice(kind.length + 1));
}

export function standing(task: TaskAnswer, whys: Whys): { tone: Tone; text: string } {
    const { state, started_at, finished_at } = task;
    if (isUnderWay(task)) return underWay(task, whys.get(task.job_id ?? ""));

    const before = blockers(task, "task");
    if (before.length)
        return {
            tone: "idle",
            text: `After ${before.length > 2 ? plural(before.length, "task") : before.join(" and ")}`,
        };
    const took = started_at && finished_at && state === "succeeded" ? ` in ${elapsed(started_at, finished_at)}` : "";
    return { tone: toneOf(state), text: state.charAt(0).toUpperCase() + state.slice(1) + took };
}

function underWay(task: TaskAnswer, why: WhyAnswer | undefined): { tone: Tone; text: string } {
    const [signal] = blockers(task, "signal");
    if (task.blocked_on?.includes("approval")) return { tone: "warn", text: "Waits for approval" };
    if (signal) return { tone: "warn", text: `Waits for the signal ${signal}` };
    if (task.blocked_on?.includes("timer")) return { tone: "busy", text: "Waits for its timer" };
    if (task.items) return { tone: "busy", text: `${task.items.done} of ${plural(task.items.total, "item")} done` };
    if (task.workflow_id) return { tone: "busy", text: `Runs ${task.workflow_id}` };
    if (!why) return task.state === "ready" ? { tone: "warn", text: "Ready" } : { tone: "busy", text: "Running" };
    return why.reason === "not_waiting"
        ? { tone: "busy", text: "With a worker" }
        : { tone: "warn", text: BRIEFLY[why.reason] ?? why.detail };
}

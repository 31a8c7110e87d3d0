import type { TaskWhy, WorkflowAnswer } from "../../api/schema";
import { href } from "../../state/route";
import { useShared } from "../../state/shared";
import { Notice } from "../../ui/layout";
import { Ago } from "../../ui/values";
import { Resume } from "../queues/actions";
import { TaskActions } from "./actions";
import { isHeld, type Whys } from "./reasons";

const SHOWN_MAX = 4;
/** Reasons that the job's view says more about than the queue's. */
const OF_JOBS = ["answer", "signal", "backoff"];

/** The tasks that will not go on unless somebody does something, each with the way to do it. */
export function Holdups({ workflow, whys }: { workflow: WorkflowAnswer; whys: Whys }) {
    if (workflow.status === "paused")
        return <Notice tone="warn">It is paused: no task begins until it is resumed.</Notice>;
    const held = [...whys.values()].filter(isHeld);
    // Many tasks of one queue are held by the same thing.
    const distinct = held.filter((why) => why === held.find((other) => isSame(why, other)));
    return (
        <>
            {distinct.slice(0, SHOWN_MAX).map((why) => {
                const others = held.filter((other) => isSame(why, other)).length - 1;
                return (
                    <Notice key={why.task_id} tone="warn" actions={<Remedy id={workflow.id} why={why} />}>
                        <strong>{why.task_id}</strong> {waits(why)}. {others > 0 && `The same holds ${others} more. `}
                        {why.until && (
                            <>
                                That ends <Ago time={why.until} />.
                            </>
                        )}
                    </Notice>
                );
            })}
        </>
    );
}

/** What follows the task's name in a sentence. */
function waits({ detail, reason, signal, task_id }: TaskWhy): string {
    if (reason === "approval" && signal === task_id) return "waits for an approval";
    return detail.startsWith("it waits ") ? detail.slice("it ".length) : `waits: ${detail}`;
}

function isSame(a: TaskWhy, b: TaskWhy): boolean {
    return a === b || (!!a.queue && a.queue === b.queue && a.detail === b.detail && !OF_JOBS.includes(a.reason));
}

function Remedy({ id, why }: { id: string; why: TaskWhy }) {
    const { reason, queue, job_id, workflow_id } = why;
    const isPaused = useShared().queues.data?.queues.some(({ name, paused }) => name === queue && paused);
    const open = (label: string, ...to: string[]) => (
        <a class="button" href={href(to)}>
            {label}
        </a>
    );
    return (
        <>
            <TaskActions why={why} />
            {queue && isPaused && reason === "paused" && <Resume name={queue} label="Resume the queue" />}
            {job_id && OF_JOBS.includes(reason)
                ? open("Open its job", "jobs", job_id)
                : queue && open("Open its queue", "queues", queue)}
            {workflow_id !== id && open("Open its sub-workflow", "workflows", workflow_id)}
        </>
    );
}

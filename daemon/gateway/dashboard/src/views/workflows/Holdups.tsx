import type { TaskAnswer, WorkflowAnswer } from "../../api/schema";
import { href } from "../../state/route";
import { Notice } from "../../ui/layout";
import { TaskActions } from "./actions";
import { blockers, isUnderWay, type Whys } from "./reasons";

const SHOWN_MAX = 4;
/** Reasons that pass by themselves. */
const PASSING = ["not_waiting", "behind", "scheduled", "timer", "child"];

/** The tasks that will not go on unless somebody does something, each with the way to do it. */
export function Holdups({ workflow, whys }: { workflow: WorkflowAnswer; whys: Whys }) {
    if (workflow.status === "paused")
        return <Notice tone="warn">It is paused: no task begins until it is resumed.</Notice>;
    const holdup = (task: TaskAnswer) => {
        const [[signal], why] = [blockers(task, "signal"), whys.get(task.job_id ?? "")];
        const actions = <TaskActions workflow={workflow} task={task} />;
        if (task.blocked_on?.includes("approval")) return { task, text: "waits for approval.", actions };
        if (signal) return { task, text: `waits for the signal ${signal}.`, actions };
        if (!why || !isUnderWay(task) || PASSING.includes(why.reason)) return [];
        const isOfJob = ["answer", "signal", "backoff"].includes(why.reason);
        const [label, to] = isOfJob
            ? ["Open its job", ["jobs", task.job_id ?? ""]]
            : ["Open its queue", ["queues", task.queue ?? ""]];
        return {
            task,
            text: `waits: ${why.detail}.`,
            actions: (
                <a class="button" href={href(to)}>
                    {label}
                </a>
            ),
        };
    };
    return (
        <>
            {(workflow.tasks ?? [])
                .flatMap(holdup)
                .slice(0, SHOWN_MAX)
                .map(({ task, text, actions }) => (
                    <Notice key={task.id} tone="warn" actions={actions}>
                        <strong>{task.id}</strong> {text}
                    </Notice>
                ))}
        </>
    );
}

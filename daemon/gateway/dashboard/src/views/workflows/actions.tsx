import { path, send } from "../../api/http";
import type { TaskAnswer, TaskWhy, WorkflowAnswer, WorkflowStatusAnswer } from "../../api/schema";
import { object } from "../../form/fields";
import { go, href } from "../../state/route";
import { Action } from "../../ui/Action";

/** Starts a workflow and leads to it. */
export async function start(body: unknown): Promise<string> {
    const { id } = await send<WorkflowStatusAnswer>("POST", "/workflows", body);
    go(href(["workflows", id]));
    return `Started ${id}.`;
}

export function WorkflowActions({ workflow: { id, status } }: { workflow: WorkflowAnswer }) {
    const post = (verb: string, done: string) => () => send("POST", path`/workflows/${id}/${verb}`).then(() => done);
    return (
        <>
            {status === "running" && (
                <Action label="Pause" needs="workflow.pause" run={post("pause", `Paused ${id}.`)} />
            )}
            {status === "paused" && (
                <Action label="Resume" needs="workflow.resume" look="primary" run={post("resume", `Resumed ${id}.`)} />
            )}
            {["failed", "cancelled"].includes(status) && (
                <Action
                    label="Retry"
                    needs="workflow.retry"
                    look="primary"
                    run={post("retry", `${id} goes on with what did not succeed.`)}
                />
            )}
            {["pending", "running", "paused"].includes(status) && (
                <Action
                    label="Cancel"
                    needs="workflow.cancel"
                    look="danger"
                    run={post("cancel", `Cancelled ${id}.`)}
                    ask={{ title: `Cancel ${id}?`, text: "It ends at once. Finished tasks are not compensated." }}
                />
            )}
        </>
    );
}

/** Has a task of a workflow that is over done anew. A sub-workflow is retried with the workflow above it. */
export function RetryFrom({
    workflow: { id, finished_at, parent_id },
    task,
}: {
    workflow: WorkflowAnswer;
    task: TaskAnswer;
}) {
    if (!finished_at || parent_id || !task.finished_at) return null;
    const retry = () => send("POST", path`/workflows/${id}/retry`, { from: task.id });
    return (
        <Action
            label="Retry from here"
            needs="workflow.retry"
            ask={{
                title: `Retry ${id} from ${task.id}?`,
                text: "This task and all that depend on it lose their results and run again, as does what did not succeed. Nothing is compensated first.",
            }}
            run={() => retry().then(() => `${id} runs again from ${task.id}.`)}
        />
    );
}

const signal = (id: string, name: string, value: unknown) =>
    send("POST", path`/workflows/${id}/signals/${name}`, value);

/** What a task waits for from a person, if anything; also where that is in its sub-workflow. */
export function TaskActions({ why }: { why: TaskWhy | undefined }) {
    if (!why?.signal) return null;
    const { workflow_id: id, signal: name } = why;
    if (why.reason === "approval") return <Decide id={id} task={name} />;
    return (
        <Action<{ value?: unknown }>
            label="Send signal"
            needs="workflow.signal"
            look="primary"
            ask={{
                title: `Send ${name} to ${id}`,
                schema: object({ value: { title: "Value", description: "It becomes the task's result." } }),
            }}
            run={({ value = null }) => signal(id, name, value).then(() => `Sent ${name} to ${id}.`)}
        />
    );
}

export function Decide({ id, task }: { id: string; task: string }) {
    return (
        <>
            <Action
                label="Approve"
                needs="workflow.signal"
                look="primary"
                run={() => signal(id, task, true).then(() => `Approved ${task} of ${id}.`)}
            />
            <Action
                label="Reject"
                needs="workflow.signal"
                look="danger"
                ask={{ title: `Reject ${task}?`, text: "The task fails, and its workflow with it." }}
                run={() => signal(id, task, false).then(() => `Rejected ${task} of ${id}.`)}
            />
        </>
    );
}

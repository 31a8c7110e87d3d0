import { path, send } from "../../api/http";
import type { TaskAnswer, WorkflowAnswer, WorkflowStatusAnswer } from "../../api/schema";
import { object } from "../../form/fields";
import { go, href } from "../../state/route";
import { Action } from "../../ui/Action";
import { blockers } from "./reasons";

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
            {status === "running" && <Action label="Pause" needs="enqueue" run={post("pause", `Paused ${id}.`)} />}
            {status === "paused" && (
                <Action label="Resume" needs="enqueue" look="primary" run={post("resume", `Resumed ${id}.`)} />
            )}
            {["failed", "cancelled"].includes(status) && (
                <Action
                    label="Retry"
                    needs="enqueue"
                    look="primary"
                    run={post("retry", `${id} goes on with what did not succeed.`)}
                />
            )}
            {["pending", "running", "paused"].includes(status) && (
                <Action
                    label="Cancel"
                    needs="enqueue"
                    look="danger"
                    run={post("cancel", `Cancelled ${id}.`)}
                    ask={{ title: `Cancel ${id}?`, text: "It ends at once. Finished tasks are not compensated." }}
                />
            )}
        </>
    );
}

/** What a task waits for from a person, if anything. */
export function TaskActions({ workflow: { id }, task }: { workflow: WorkflowAnswer; task: TaskAnswer }) {
    const signal = (name: string, value: unknown, done: string) =>
        send("POST", path`/workflows/${id}/signals/${name}`, value).then(() => done);
    const [name] = blockers(task, "signal");
    if (name) {
        return (
            <Action<{ value?: unknown }>
                label="Send signal"
                needs="enqueue"
                look="primary"
                ask={{
                    title: `Send ${name} to ${id}`,
                    schema: object({ value: { title: "Value", description: "It becomes the task's result." } }),
                }}
                run={({ value = null }) => signal(name, value, `Sent ${name} to ${id}.`)}
            />
        );
    }
    if (!task.blocked_on?.includes("approval")) return null;
    return (
        <>
            <Action
                label="Approve"
                needs="enqueue"
                look="primary"
                run={() => signal(task.id, true, `Approved ${task.id} of ${id}.`)}
            />
            <Action
                label="Reject"
                needs="enqueue"
                look="danger"
                ask={{ title: `Reject ${task.id}?`, text: "The task fails, and its workflow with it." }}
                run={() => signal(task.id, false, `Rejected ${task.id} of ${id}.`)}
            />
        </>
    );
}

import { path, send } from "../../api/http";
import type { EnqueueAnswer, JobAnswer, JobStateAnswer } from "../../api/schema";
import { object } from "../../form/fields";
import { go, href } from "../../state/route";
import { Action } from "../../ui/Action";

/** Enqueues a job and leads to it. */
export async function enqueue(body: unknown): Promise<string> {
    const { id = "", duplicate } = (await send<EnqueueAnswer>("POST", "/jobs", body)).jobs[0] ?? {};
    go(href(["jobs", id]));
    return duplicate ? `${id} has the same unique key, so nothing was enqueued.` : `Enqueued ${id}.`;
}

const NEW_JOB = object(
    {
        queue: { type: "string", title: "Queue" },
        project_id: { type: "string", title: "Project" },
        payload: { title: "Payload" },
        priority: {
            type: "integer",
            title: "Priority",
            minimum: 0,
            maximum: 9,
            description: "9 goes first; 4 if empty.",
        },
        delay_ms: { type: "integer", title: "Delay in ms", minimum: 0 },
    },
    ["queue"],
);

export function Enqueue({ queue }: { queue?: string }) {
    return (
        <Action
            label="Enqueue"
            needs="job.enqueue"
            ask={{ title: "Enqueue a job", schema: NEW_JOB, initial: { queue } }}
            run={enqueue}
        />
    );
}

export function JobActions({ job }: { job: JobAnswer }) {
    const { id, state, queue, project_id, priority, metadata, requirements, sticky_key } = job;
    const post = (verb: string) => send<JobStateAnswer>("POST", path`/jobs/${id}/${verb}`);
    const isOver = ["succeeded", "dead", "cancelled"].includes(state);
    const signal = async ({ name, value = null }: { name: string; value?: unknown }) => {
        await send("POST", path`/jobs/${id}/signals/${name}`, value);
        return `Sent ${name} to ${id}.`;
    };
    const payload =
        job.payload_base64 == null
            ? object({ payload: { title: "Payload" } })
            : object({ payload_base64: { type: "string", title: "Payload in base64" } });
    return (
        <>
            {isOver && state !== "succeeded" && !job.workflow_id && (
                <Action
                    label="Retry"
                    needs="job.retry"
                    look="primary"
                    run={() => post("retry").then(() => `Put ${id} back.`)}
                />
            )}
            {state === "blocked" && (
                <Action
                    label="Signal"
                    needs="run.signal"
                    run={signal}
                    ask={{
                        title: `Signal ${id}`,
                        schema: object({ name: { type: "string", title: "Name" }, value: { title: "Value" } }, [
                            "name",
                        ]),
                    }}
                />
            )}
            {!queue.startsWith("bravo.") && (
                <Action<object>
                    label="Run again"
                    needs="job.enqueue"
                    ask={{
                        title: `Run ${id} again`,
                        text: `This enqueues a new job in ${queue}, outside of any workflow and without order, concurrency or unique key.`,
                        schema: payload,
                        initial: job,
                    }}
                    run={(value) =>
                        enqueue({ queue, project_id, priority, metadata, requirements, sticky_key, ...value })
                    }
                />
            )}
            {!isOver && (
                <Action
                    label="Cancel"
                    needs="job.cancel"
                    look="danger"
                    ask={{
                        title: `Cancel ${id}?`,
                        text: "A waiting job ends at once. The worker of a leased one is asked to stop.",
                    }}
                    run={async () =>
                        (await post("cancel")).state === "cancelled" ? `Cancelled ${id}.` : `Asked ${id} to stop.`
                    }
                />
            )}
        </>
    );
}

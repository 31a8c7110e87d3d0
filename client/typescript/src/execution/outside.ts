/** What a run does to the world beside its own tasks, such as starting and ending other runs. */

import type { Definition } from "../definition.js";
import { RetryLater } from "../errors.js";
import { running } from "./context.js";
import { step } from "./step.js";

/** How long a run waits until it looks again at what is not its child. */
const LOOK = "5s";

/** Does something: as a step if the present code is a run's, so that a replay does not do it again. */
export async function outside<T>(name: string, args: unknown[], work: () => Promise<T>): Promise<T> {
    const scope = running.getStore();
    if (scope === undefined) return await work();
    const task: Definition = { name, queue: name, retries: 0, isAsync: true, call: work, read: (value) => value };
    return (await step(scope, task, args)) as T;
}

/** The end of a job or a workflow. A program waits for it; a run looks now and then, and holds no worker between. */
export async function awaited<T>(
    name: string,
    id: string,
    { look, wait }: { look: () => Promise<T | undefined>; wait: () => Promise<T> },
): Promise<T> {
    const scope = running.getStore();
    if (scope === undefined || scope.execution.state === "returned") return await wait();
    return await outside(name, [id], async () => {
        const end = await look();
        if (end === undefined) throw new RetryLater(LOOK);
        return end;
    });
}

/** Tests of runs, without a server. */

import type { App } from "../app.js";
import type { Definition } from "../definition.js";
import { testing } from "./context.js";
import { Memory } from "./memory.js";
import { Workflows } from "./workflows.js";

/** Functions in place of those of tasks, by the tasks' names. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any
export type Functions = Record<string, (...args: any[]) => unknown>;

/** How a test is done. */
export interface TestOptions {
    /**
     * Begins each run anew after every step, as after the loss of a worker. A run that then calls something else than
     * before fails.
     */
    replay?: boolean;
    /** Functions in place of the workflows with these names: each gets the input, and gives the results by task. */
    workflows?: Functions;
}

export async function test<T>(
    app: App,
    tasks: ReadonlyMap<string, Definition>,
    replaced: Functions,
    body: () => Promise<T>,
    { replay = false, workflows = {} }: TestOptions,
): Promise<T> {
    const functions = new Map(
        Object.entries(replaced).map(([name, fn]) => {
            const task = tasks.get(name);
            if (task === undefined) throw new TypeError(`there is no task "${name}" to replace`);
            return [task, fn];
        }),
    );
    const cluster = new Memory([...tasks.values()], new Workflows(workflows), replay);
    try {
        return await testing.run({ app, cluster, functions }, body);
    } finally {
        cluster.stop();
    }
}

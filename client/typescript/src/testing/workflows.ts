/** Workflows in a test: each is a job that calls a function of the test. */

import type { EndedWorkflow, NewJob, NewWorkflow } from "../cluster.js";
import { define, type Definition } from "../definition.js";
import { BravoError } from "../errors.js";
import { type Row, statusOf, WORKFLOWS } from "./row.js";

/** The functions of a test that take the place of workflows, by name. */
export class Workflows {
    readonly #functions: ReadonlyMap<string, (input: unknown) => unknown>;
    /** The task that does their jobs. */
    readonly task: Definition;

    constructor(functions: Record<string, (input: unknown) => unknown>) {
        this.#functions = new Map(Object.entries(functions));
        this.task = define(WORKFLOWS, (name: string, input: unknown) => this.#results(name, input), {});
    }

    /** The job that stands for a workflow. */
    job({ name, input }: NewWorkflow): NewJob {
        if (this.#functions.has(name)) return { queue: WORKFLOWS, max_attempts: 1, payload: [name, input] };
        const detail = `the test has no function for workflow "${name}": the option workflows of app.test takes it`;
        throw new BravoError("not_found", detail);
    }

    async #results(name: string, input: unknown): Promise<object> {
        const results = await this.#functions.get(name)?.(input);
        if (typeof results === "object" && results !== null && !Array.isArray(results)) return results;
        throw new TypeError(`the function for workflow "${name}" gives no object of results by the ids of its tasks`);
    }
}

/** The workflow that a job stood for, which is over. */
export function workflowOf(row: Row): EndedWorkflow {
    const [status, results] = [
        statusOf(row) as EndedWorkflow["status"],
        structuredClone(row.result ?? {}) as EndedWorkflow["results"],
    ];
    return { status, project_id: "default", error: row.error ?? null, results };
}

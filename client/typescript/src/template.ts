/** A task as a template of the cluster: others start it by its name, and know what it takes. */

import type { Cluster, Template } from "./cluster.js";
import type { Definition } from "./definition.js";
import { jsonSchema } from "./schema.js";

/** Has zod allow any value where JSON Schema has no such type, as for dates. The worker checks those. */
const LENIENT = { unrepresentable: "any" };

/** What others are told of a task. */
export interface About {
    /** What it is for. */
    description?: string;
    /** What it takes, as JSON Schema of an object; that of the task's `input` if absent. */
    parameters?: object;
}

/** Puts the template. If there is the same one already, nothing changes. */
export async function register(
    cluster: Cluster,
    { name, queue, input }: Definition,
    attempts: number | undefined,
    { description = "", parameters = jsonSchema(input, LENIENT) as object | undefined }: About,
): Promise<void> {
    if (queue !== name) throw new TypeError(`a template starts no task whose queue has another name: ${name}`);
    if (parameters === undefined || !("type" in parameters) || parameters.type !== "object") {
        throw new TypeError(`${name} is registered with the schema of the object that it takes: input, or parameters`);
    }
    const task = { id: name, queue, input: "{{ input }}", max_attempts: attempts };
    const template: Template = { description, parameters, tasks: [task] };
    await cluster.template(name, template);
}

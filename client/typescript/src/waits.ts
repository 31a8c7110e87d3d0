/** What the code of a run waits for, besides other tasks. No worker is held meanwhile. */

import { randomUUID } from "node:crypto";

import { type Duration, milliseconds } from "./duration.js";
import { Fail } from "./errors.js";
import { running } from "./execution/context.js";
import { digest } from "./execution/key.js";
import { checked, jsonSchema, type OutputOf, type Schema } from "./schema.js";
import { testing } from "./testing/context.js";
import { after } from "./timer.js";

/** How something is waited for. */
export interface WaitOptions {
    /** After this time the code goes on with `undefined`. */
    timeout?: Duration;
    /** What has to come: a schema of zod, valibot or arktype, or a JSON Schema. */
    schema?: object;
}

/** What people are asked. */
export interface Question extends WaitOptions {
    title?: string;
    /** What they need to know for the answer. */
    data?: unknown;
}

/** What comes, as the schema gives it. */
type Typed<O extends WaitOptions> = O extends { schema: infer S extends Schema } ? OutputOf<S> | undefined : unknown;

/** Asks people, and waits for the answer that `run.answer(name, value)` gives. Only the code of a run can ask. */
export async function ask<O extends Question>(name: string, question?: O): Promise<Typed<O>> {
    const { title, data, schema, timeout } = question ?? {};
    const asked = { title, data, schema: jsonSchema(schema) };
    return (await wait(`ask:${name}`, { signal: name, question: asked }, timeout, schema)) as Typed<O>;
}

/** Waits for what `run.signal(name, value)` sends. Only the code of a run can wait for it. */
export async function waitFor<O extends WaitOptions>(name: string, options?: O): Promise<Typed<O>> {
    return (await wait(`signal:${name}`, { signal: name }, options?.timeout, options?.schema)) as Typed<O>;
}

/** Waits for a time: a run as long as it likes, any other code as its process lives. */
export async function sleep(duration: Duration): Promise<void> {
    const ms = milliseconds(duration);
    const scope = running.getStore();
    if (scope !== undefined) await scope.wait({ key: scope.next(`sleep:${duration}`) }, ms);
    else await (testing.getStore()?.cluster.sleep(ms) ?? new Promise<void>((over) => after(ms, over)));
}

/**
 * The same each time that the present step is done, and in no other one: an idempotency key for what it calls. A plain
 * call has another one each time.
 */
export function stepId(): string {
    const scope = running.getStore();
    return scope === undefined ? randomUUID() : `${scope.execution.job.id}-${digest(scope.path)}`;
}

/** Says something to those who watch the present run with `run.stream()`, such as a part of a text. */
export async function emit(data: unknown): Promise<void> {
    await running.getStore()?.say(data);
}

async function wait(name: string, what: object, timeout?: Duration, schema?: object): Promise<unknown> {
    const scope = running.getStore();
    if (scope === undefined) throw new TypeError(`only the code of a run can wait for "${name}"`);
    const key = scope.next(name);
    const value = await scope.wait({ key, ...what }, timeout && milliseconds(timeout));
    const isChecked = value !== undefined && schema !== undefined && "~standard" in schema;
    return isChecked ? checked(schema as Schema, value, name, Fail) : value;
}

/** How an attempt of a job ends, as the server is told. */

import type { Entry } from "../cluster.js";
import { milliseconds } from "../duration.js";
import { Fail, RetryLater } from "../errors.js";
import type { Definition } from "../definition.js";
import { describe } from "./failure.js";

/** A job that this worker holds. */
export interface Leased {
    id: string;
    lease_token: number;
    queue: string;
    project_id?: string;
    workflow_id?: string | null;
    payload?: unknown;
    payload_base64?: string | null;
    metadata: Record<string, unknown>;
    /** Of a run that has one: the first of its journal, and the number after which the rest is read. */
    journal?: { entries: Entry[]; next: number | null } | null;
}

/** How a lease is given back without a result. */
export interface Nack {
    error?: string;
    dead?: boolean;
    release?: boolean;
    retry_in_ms?: number;
}

/** The result as JSON, or why there is none. Neither: the lease is given back or lost. */
export type Outcome = { result: string } | { nack: Nack } | undefined;

/** The queue's task that the job's metadata names, else the one with the queue's name, else the only one. */
export function taskOf({ queue, metadata }: Leased, tasks: readonly Definition[]): Definition | undefined {
    const task = tasks.find(({ name }) => name === (metadata.task ?? queue));
    return task ?? (metadata.task === undefined && tasks.length === 1 ? tasks[0] : undefined);
}

/** What the server is told of a job that this worker has no task for. */
export function unknown({ queue, metadata }: Leased): Outcome {
    const name = typeof metadata.task === "string" ? metadata.task : queue;
    return { nack: { error: `this worker has no task "${name}" in queue "${queue}"` } };
}

/** Where the job's artifacts are. */
export function projectOf({ project_id }: { project_id?: string | undefined }): string {
    return project_id ?? "default";
}

/** What a function threw. If the journal has it, another attempt would meet it again. */
export function failureOf(error: unknown, isKept: boolean): Outcome {
    if (error instanceof RetryLater) return { nack: { release: true, retry_in_ms: milliseconds(error.pause) } };
    if (error instanceof Fail) return { nack: { error: error.message, dead: true } };
    const text = error instanceof Error ? (error.stack ?? describe(error)) : describe(error);
    return { nack: isKept ? { error: text, dead: true } : { error: text } };
}

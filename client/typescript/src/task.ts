/** Tasks: ordinary functions that can also be done by a worker, and are steps of the runs that call them. */

import { randomUUID } from "node:crypto";

import type { Cluster, NewJob } from "./cluster.js";
import type { Definition } from "./definition.js";
import { type Duration, milliseconds } from "./duration.js";
import { BravoError } from "./errors.js";
import { Children } from "./execution/children.js";
import { running } from "./execution/context.js";
import { digest } from "./execution/key.js";
import { projectOf } from "./execution/outcome.js";
import { outside } from "./execution/outside.js";
import { step } from "./execution/step.js";
import { named } from "./large.js";
import { payloadOf } from "./payload.js";
import { Run } from "./run.js";
import { type About, register } from "./template.js";
import { present, type Span, spanOf, traced } from "./tracing.js";

/** How one run is enqueued, or one step done. */
export interface RunOptions {
    /** It does not begin before. */
    delay?: Duration;
    /** 0 to 9, 9 first; 4 if absent. */
    priority?: number;
    /** While a run with this key is not over, starting another one gives that one. */
    uniqueKey?: string;
    /** The same, also after the run's end, as long as the cluster keeps it. */
    runKey?: string;
    /** Runs with the same key are done one after the other, in the order of their start. */
    orderKey?: string;
    /** Kept with the job, for people and other programs. */
    metadata?: Record<string, unknown>;
    /** Only workers that have these among their `labels` get it, after waits too. */
    requirements?: Record<string, string>;
    /**
     * Its name in the journal of the run that calls it. If absent, that is the task's with a digest of the arguments,
     * so arguments that differ each time, such as the present time, need one.
     */
    key?: string;
}

/** Ways to have a task done by a worker. */
export interface Starter<A extends unknown[], R> {
    /** Enqueues a run. When this returns, a majority of the cluster has it on disk. */
    start: (...args: A) => Promise<Run<R>>;
    /** Enqueues up to 1,000 runs in one call, one for each list of arguments: all or none. */
    startMany: (calls: readonly A[]) => Promise<Run<R>[]>;
    /** Enqueues a run, and waits for its result. */
    run: (...args: A) => Promise<R>;
}

/**
 * A function that can be called as ever, or done by a worker. In a run, a call of one that gives a promise is a step.
 */
export interface Callable<A extends unknown[], R> extends Starter<A, Awaited<R>> {
    (...args: A): R;
}

/** A task. */
export interface Task<A extends unknown[], R> extends Callable<A, R> {
    /** The same task, for runs and steps with these options. */
    options: (options: RunOptions) => Callable<A, R>;
    /**
     * Makes a template of the task, with its name, which workflows and schedules start. It takes an administrator's
     * key. Repeating it changes nothing.
     */
    register: (about?: About) => Promise<void>;
}

/** The calls of a task, at the cluster that counts when one is made. */
export function task<A extends unknown[], R>(
    cluster: () => Cluster,
    definition: Definition,
    common: Pick<NewJob, "max_attempts" | "project_id">,
): Task<A, R> {
    const { name, queue } = definition;
    const callable = (options: RunOptions): Callable<A, R> => {
        const { delay, priority, uniqueKey, runKey, orderKey, metadata, requirements, key } = options;
        if (uniqueKey !== undefined && runKey !== undefined)
            throw new TypeError("a run has a uniqueKey or a runKey, not both");
        if (metadata !== undefined && "task" in metadata)
            throw new TypeError("`task` in a run's metadata is the library's");
        const fields = {
            ...common,
            queue,
            delay_ms: delay === undefined ? undefined : milliseconds(delay),
            priority,
            unique_key: runKey ?? uniqueKey,
            unique_while_kept: runKey === undefined ? undefined : (true as const),
            order_key: orderKey,
            requirements,
            metadata: queue === name ? metadata : { ...metadata, task: name },
        };
        const call = (...args: A): R => {
            const scope = running.getStore();
            return (scope === undefined ? definition.call(...args) : step(scope, definition, args, key)) as R;
        };
        Object.defineProperty(call, "name", { value: name });
        const { start, startMany, run } = new Runs<A, Awaited<R>>(cluster, definition, fields, key);
        return Object.assign(call, { start, startMany, run });
    };
    return Object.assign(callable({}), {
        options: callable,
        register: async (about: About = {}) => {
            await register(cluster(), definition, common.max_attempts, about);
        },
    });
}

class Runs<A extends unknown[], R> implements Starter<A, R> {
    constructor(
        readonly cluster: () => Cluster,
        readonly task: Definition,
        readonly fields: Omit<NewJob, "payload">,
        readonly key: string | undefined,
    ) {}

    readonly startMany = async (calls: readonly A[]): Promise<Run<R>[]> => {
        const { task } = this;
        const jobs = calls.map((args) => this.#job(args));
        const children = this.#children();
        if (children !== undefined) return await Promise.all(jobs.map((job) => children.start<R>(job)));
        if (jobs.length === 0) return [];
        const cluster = this.cluster();
        const { unique_key, order_key } = this.fields;
        const about = this.key === undefined ? [unique_key, order_key, ...calls] : [this.key];
        const ids = await outside(`${task.name}.start`, about, () => {
            // Within a run it is the key of the step, so that a replay makes no other jobs; or the unique key is.
            const scope = running.getStore();
            if (scope === undefined) return this.#enqueue(cluster, jobs, `arguments/${randomUUID()}`, present());
            const { job } = scope.execution;
            const own = jobs.map((one) => ({ ...one, project_id: one.project_id ?? projectOf(job) }));
            const key = `${job.id}/${digest(scope.key)}`;
            // A repetition under that key has to be the same, so it names the run's span and not the present one.
            const span = spanOf(job.metadata);
            return this.#enqueue(cluster, own, `runs/${key}`, span, unique_key === undefined ? key : undefined);
        });
        return ids.map((id) => new Run<R>(cluster, id, task.read));
    };

    readonly start = async (...args: A): Promise<Run<R>> => {
        const [run] = await this.startMany([args]);
        if (run === undefined) throw new BravoError("internal", "the server's answer names no job");
        return run;
    };

    readonly run = async (...args: A): Promise<R> => {
        const children = this.#children();
        return await (children?.run<R>(this.#job(args)) ?? (await this.start(...args)).result());
    };

    /** Arguments that are too large for a job are in the folder. */
    async #enqueue(
        cluster: Cluster,
        jobs: readonly NewJob[],
        folder: string,
        span: Span,
        key?: string,
    ): Promise<string[]> {
        const small = jobs.map(async (job, at) => {
            const json = JSON.stringify(job.payload);
            const payload = await named(cluster, job.project_id ?? "default", `${folder}/${at}`, json);
            return traced(payload === undefined ? job : { ...job, payload }, span);
        });
        return await cluster.enqueue(await Promise.all(small), key);
    }

    #job(args: A): NewJob {
        this.task.check?.(args);
        return { ...this.fields, payload: payloadOf(args) };
    }

    /** Runs that a run starts are its children. Those that others may have started as well are not. */
    #children(): Children | undefined {
        const scope = running.getStore();
        const isShared = this.fields.unique_key !== undefined || this.fields.order_key !== undefined;
        if (scope === undefined || isShared || scope.execution.state === "returned") return undefined;
        return new Children(scope, this.task, this.key);
    }
}

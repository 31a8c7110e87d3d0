/** Steps: tasks that a run calls. What a step returned is in the journal, and the step is not done again. */

import { milliseconds } from "../duration.js";
import { Fail, RetryLater, Unknown } from "../errors.js";
import type { Definition } from "../definition.js";
import { failure, errorOf } from "./failure.js";
import { counted, keyOf } from "./key.js";
import type { Scope } from "./scope.js";
import { isThenable, Try } from "./try.js";

/** Pauses before a step that failed is tried again. */
const PAUSE_MS = { first: 1_000, longest: 300_000 };

/**
 * Calls a task as part of the run that the scope belongs to. A function that returns no promise is called plainly: its
 * caller does not wait, and so nothing can be read or written for it.
 */
export function step(scope: Scope, task: Definition, args: unknown[], name?: string): unknown {
    if (scope.execution.state === "returned") return task.call(...args);
    const key = scope.next(name ?? keyOf(task.name, args));
    if (task.isAsync || scope.execution.journal.find(key) !== undefined) {
        return scope.call(() => new Step(scope, task, args, key).do());
    }
    // Whether there is a promise shows when the function is called.
    const begun = new Try(scope, task, key);
    const value = begun.call(args);
    if (!isThenable(value)) return value;
    task.isAsync = true;
    return scope.call(() => new Step(scope, task, args, key).do(begun));
}

class Step {
    constructor(
        readonly scope: Scope,
        readonly task: Definition,
        readonly args: unknown[],
        readonly key: string,
    ) {}

    /** What the journal has of the step, or what comes of doing it. It may have begun already. */
    async do(begun?: Try): Promise<unknown> {
        const { key, scope, task } = this;
        const { journal, lease, values } = scope.execution;
        const found = journal.find(key);
        if (found !== undefined && found.began !== true) return task.read(await values.read(found));
        const began = found && journal.find(this.#beginning());
        if (began !== undefined && began.lease_token !== lease.lease_token) {
            throw this.#failed(values.mark(new Unknown(`nobody knows how ${key} ended`)));
        }
        let failures = this.#written("retry");
        for (let attempt = begun; ; attempt = undefined) {
            attempt ??= await this.#begin();
            try {
                return task.read(await values.keep(key, await attempt.ended(), attempt.tookMs));
            } catch (error) {
                // Nobody waits for it any more.
                if (attempt.isStopped) throw error;
                if (error instanceof RetryLater) {
                    const declined = this.#pause("declined", this.#written("declined") + 1);
                    if (task.once) await scope.execution.holder.write({ key: declined, value: null });
                    const pause = { key: this.#pause("later", this.#written("later") + 1), isLater: true };
                    await scope.execution.waits.open(pause, milliseconds(error.pause));
                    continue;
                }
                if (task.once) return await this.#failedForGood(error);
                failures += 1;
                if (failures > task.retries || error instanceof Fail || values.has(error)) throw this.#failed(error);
                const pauseMs = Math.min(PAUSE_MS.first * 2 ** (failures - 1), PAUSE_MS.longest);
                // Half of the pause is left to chance, so that not all runs come back to a provider at once.
                await scope.execution.waits.open(
                    { key: this.#pause("retry", failures) },
                    pauseMs * (0.5 + Math.random() / 2),
                );
            }
        }
    }

    async #begin(): Promise<Try> {
        const { scope, task, key, args } = this;
        await scope.ready();
        if (task.once) await scope.execution.holder.write({ key: this.#beginning(), began: true });
        const attempt = new Try(scope, task, key);
        attempt.begin(args);
        return attempt;
    }

    /** Where a step that is done once writes that it begins. Only a try that threw RetryLater has a successor. */
    #beginning(): string {
        const count = this.#written("declined");
        // Earlier beginnings are accounted for, also in the eyes of a test's replay.
        this.#written("began");
        return count === 0 ? this.key : this.#pause("began", count);
    }

    /** A step that is done once keeps its failure: a later attempt of the run meets that, and no `Unknown`. */
    async #failedForGood(error: unknown): Promise<unknown> {
        const { holder, values } = this.scope.execution;
        return this.task.read(await values.read(await holder.write({ key: this.key, error: failure(error) })));
    }

    #pause(name: string, count: number): string {
        return counted(`${this.key}/${name}`, count);
    }

    /** How many pauses of a kind the journal has: the tries before them failed. */
    #written(name: string): number {
        let count = 0;
        while (this.scope.execution.journal.find(this.#pause(name, count + 1)) !== undefined) count += 1;
        return count;
    }

    /** The error as the code gets it. It is written down if the code goes on. */
    #failed(error: unknown): Error {
        const { key, scope } = this;
        const kept = failure(error);
        const raised = errorOf(kept);
        if (scope.execution.values.has(error)) scope.execution.values.mark(raised);
        scope.failed({ key, error: kept });
        return raised;
    }
}

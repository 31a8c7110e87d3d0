/** Waits until a job or a workflow is over. */

import { setTimeout as sleep } from "node:timers/promises";

import type { EndedJob } from "../cluster.js";
import { BravoError } from "../errors.js";
import type { HttpCluster } from "./cluster.js";

/** How long a node is asked to wait, and by how many calls at once: each takes a connection. */
const WAIT = { ms: 10_000, calls: 16 };
/** Pauses between two looks at a job: short at first, since many are done at once. */
const PAUSE_MS = { first: 20, longest: 2_000, growth: 1.5 };
/** Jobs that are waited for together are looked at more rarely: one in this time. */
const LOOK_MS = 2;

/** A job, over or not. */
export interface Job {
    state: EndedJob["state"] | "blocked" | "scheduled" | "ready" | "leased";
    project_id?: string;
    workflow_id?: string | null;
    result?: unknown;
    error?: string | null;
}

/** Nodes of older versions do not wait. */
const old = new WeakSet<HttpCluster>();

/** Reads the job or workflow at a path until `endOf` finds that it is over. */
export async function ended<T>(
    cluster: HttpCluster,
    path: string,
    endOf: (found: unknown) => T | undefined | Promise<T | undefined>,
    signal?: AbortSignal,
): Promise<T> {
    cluster.watched += 1;
    try {
        for (let pauseMs = 0; ; pauseMs = Math.min(pauseMs * PAUSE_MS.growth || PAUSE_MS.first, PAUSE_MS.longest)) {
            const isWaited = cluster.watched <= WAIT.calls && !old.has(cluster);
            const restMs = isWaited ? 0 : Math.max(pauseMs, cluster.watched * LOOK_MS);
            if (restMs > 0) await sleep(restMs, undefined, { signal }).catch(() => signal?.throwIfAborted());
            const found = await look(cluster, path, isWaited, signal);
            const end = found === undefined ? undefined : await endOf(found);
            if (end !== undefined) return end;
        }
    } finally {
        cluster.watched -= 1;
    }
}

/** What is kept of the job, if it is over. */
export function over({
    state,
    project_id = "default",
    workflow_id = null,
    result,
    error = null,
}: Job): EndedJob | undefined {
    const isOver = state === "succeeded" || state === "dead" || state === "cancelled";
    return isOver ? { state, project_id, workflow_id, result, error } : undefined;
}

async function look(cluster: HttpCluster, path: string, isWaited: boolean, signal?: AbortSignal): Promise<unknown> {
    if (!isWaited) return await cluster.api.get(path, { signal });
    try {
        return await cluster.api.get(`${path}?wait_ms=${WAIT.ms}`, { signal, waitMs: WAIT.ms });
    } catch (error) {
        if (!(error instanceof BravoError) || error.code !== "invalid_argument") throw error;
        old.add(cluster);
        return undefined;
    }
}

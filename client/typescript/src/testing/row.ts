/** A job as the engine in memory has it. */

import type { EndedJob, Entry, Heard, NewJob } from "../cluster.js";
import { BravoError } from "../errors.js";
import type { Leased } from "../execution/outcome.js";
import type { Due } from "./waits.js";

/** The queue of the jobs that stand for workflows. */
export const WORKFLOWS = "~workflows";

/** A job with its journal. */
export interface Row {
    readonly id: string;
    readonly job: NewJob;
    /** Its place among the ready jobs. */
    readonly place: number;
    parent: { row: Row; key: string; isDetached: boolean } | undefined;
    state: EndedJob["state"] | "scheduled" | "ready" | "leased" | "parked";
    /** When a scheduled job is ready, or a lease ends. */
    dueAt: number;
    lease_token: number;
    /** Attempts that count. */
    failures: number;
    /** It wrote something under its present lease. */
    hasGotOn: boolean;
    result?: unknown;
    error?: string;
    entries: Entry[];
    waits: Due[];
    signals: { name: string; value: unknown }[];
    /** Questions that were answered, until they are asked again. */
    answered: Set<string>;
    isCancelled: boolean;
    cleansUp: boolean;
    heard: Heard[];
}

export function newRow(id: string, job: NewJob, place: number, parent: Row["parent"]): Row {
    return {
        id,
        job,
        place,
        parent,
        state: "ready",
        dueAt: 0,
        lease_token: 0,
        failures: 0,
        hasGotOn: false,
        entries: [],
        waits: [],
        signals: [],
        answered: new Set(),
        isCancelled: false,
        cleansUp: false,
        heard: [],
    };
}

export function isOver(row: Row): row is Row & { state: EndedJob["state"] } {
    return row.state === "succeeded" || row.state === "dead" || row.state === "cancelled";
}

/** Its state, in the words of a workflow if it stands for one. */
export function statusOf({ job, state }: Row): string {
    return job.queue === WORKFLOWS && state === "dead" ? "failed" : state;
}

/** Refuses what a job that is over cannot take. */
export function goesOn(row: Row): void {
    if (isOver(row)) throw new BravoError("conflict", `${row.id} is ${row.state}`);
}

/** What a worker gets of it. */
export function leased({ id, lease_token, job, entries }: Row): Leased {
    const { queue, payload, metadata = {} } = job;
    const journal = entries.length === 0 ? null : { entries: structuredClone(entries), next: null };
    const where = { queue, project_id: "default", workflow_id: queue === WORKFLOWS ? id : null };
    return { id, lease_token, ...where, payload: structuredClone(payload), metadata, journal };
}

/** Writes an entry, and gives the one that was there: the first one counts, but for the beginning of a step. */
export function enter(row: Row, entry: Omit<Entry, "number">): Entry | undefined {
    const found = row.entries.find(({ key }) => key === entry.key);
    if (found !== undefined && (found.began !== true || entry.began === true)) return found;
    if (found !== undefined) row.entries[row.entries.indexOf(found)] = { ...entry, number: found.number };
    else row.entries.push({ ...entry, number: (row.entries.at(-1)?.number ?? 0) + 1 });
    return undefined;
}

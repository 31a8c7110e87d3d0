/** What a parked run waits for, and what meets it. */

import type { Asked, Entry, Park, Wait } from "../cluster.js";
import { BravoError } from "../errors.js";
import { enter, isOver, type Row } from "./row.js";

/** A wait with its end. */
export type Due = Wait & { until: number };

/** The entries that have ended waits of a park already. If there are any, the run keeps its lease and its waits. */
export function finished(row: Row, park: Park): Entry[] {
    return row.entries.filter(({ key, began }) => began !== true && park.waits.some((wait) => wait.key === key));
}

/** Has the run wait for this and nothing else. The time of a wait that was there already goes on. */
export function expect(row: Row, park: Park, now: number): void {
    for (const { question, signal = "" } of park.waits) if (question !== undefined) row.answered.delete(signal);
    const earlier = new Map(row.waits.map(({ key, until }) => [key, until]));
    row.waits = park.waits.map((wait) => {
        return { ...wait, until: earlier.get(wait.key) ?? now + (wait.delay_ms ?? Infinity) };
    });
}

/** Keeps a signal until a wait takes it. A question takes one answer. */
export function send(row: Row, name: string, value: unknown): void {
    if (row.answered.has(name)) throw new BravoError("conflict", `"${name}" is answered already`);
    row.signals.push({ name, value });
}

/** Writes down what meets the waits, and gives the entries of all that are met. One signal is taken at a time. */
export function met(row: Row, now: number): Entry[] {
    const there = row.entries.filter(({ key }) => row.waits.some((wait) => wait.key === key));
    if (there.length > 0) return there;
    const open = row.waits;
    for (const { key, signal, until } of open) {
        if (until <= now) enter(row, signal === undefined ? { key, value: null } : { key, timed_out: true });
    }
    const taker = open.find(({ signal, until }) => until > now && row.signals.some(({ name }) => name === signal));
    if (taker !== undefined) {
        const at = row.signals.findIndex(({ name }) => name === taker.signal);
        const [taken] = row.signals.splice(at, 1);
        enter(row, { key: taker.key, value: taken?.value });
        if (taker.question !== undefined) row.answered.add(taker.signal ?? "");
    }
    return row.entries.filter(({ key }) => row.waits.some((wait) => wait.key === key));
}

/** The questions that the run asks. */
export function questions(row: Row): Asked[] {
    const { id, entries, waits } = row;
    const open = waits.filter(({ key, question }) => {
        return !isOver(row) && question !== undefined && !entries.some((entry) => entry.key === key);
    });
    return open.map(({ signal, question }) => ({ job_id: id, name: signal ?? "", ...question }) as Asked);
}

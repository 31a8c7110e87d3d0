/** A whole journal without its values, read once and then only where it can have changed, and what is not in it yet. */
import { useMemo } from "preact/hooks";
import { get, path } from "../../api/http";
import { getPages } from "../../api/pages";
import type { EntryAnswer, JobAnswer, JournalAnswer, PendingAnswer, PendingListAnswer } from "../../api/schema";
import { SELDOM_MS, useLoad } from "../../state/load";
import { pathOfId } from "../../state/route";

export interface Entry {
    key: string;
    number: number;
    at: number;
    tookMs?: number;
    state: "done" | "failed" | "timed out" | "began";
}

export interface Journal {
    /** By their keys, without what the libraries note for themselves. */
    entries: Map<string, Entry>;
    /** Waits, and children that have not ended. */
    pending: PendingAnswer[];
    /** By the keys of the entries that their ends leave: those that were seen pending, or noted. */
    children: Map<string, { id: string; at: number }>;
    /** The number of the newest entry. */
    last: number;
}

/** Under such keys Python's library notes the ids of children, and Rust's from ten on. Nodes list no ended ones. */
const CHILDREN = "~children:";
const OWN_NOTE = /(^|\/)~/;

const empty = (): Journal => ({ entries: new Map(), pending: [], children: new Map(), last: 0 });

export function stateOf({ error, timed_out, began }: EntryAnswer): Entry["state"] {
    return error != null ? "failed" : timed_out ? "timed out" : began ? "began" : "done";
}

export function useJournal({ id, finished_at }: JobAnswer): Journal | undefined {
    // The retry of a workflow drops entries from the middle, so all is read anew when a run ends or is put back.
    const known = useMemo(() => ({ journal: empty() }), [id, finished_at]);
    const load = async () => {
        // In this order, what ends between the two reads is in both and not in neither.
        const pages = await getPages<PendingListAnswer>(path`/jobs/${id}/pending`);
        const pending = pages.flatMap((page) => page.pending);
        const journal = await readOn(id, known.journal);
        for (const { key, child_id, since } of pending)
            if (child_id) journal.children.set(key, { id: child_id, at: Date.parse(since) });
        return (known.journal = { ...journal, pending });
    };
    // A node goes through the whole journal for each read, so a long one is read less often.
    const { entries, pending } = known.journal;
    const everyMs = finished_at ? SELDOM_MS : Math.max(1_000, entries.size + pending.length);
    return useLoad(`${id} ${finished_at ?? ""}`, load, everyMs).data;
}

async function readOn(id: string, old: Journal): Promise<Journal> {
    const journal = { ...empty(), entries: new Map(old.entries), children: new Map(old.children) };
    // The end of a step takes the place of the entry that says that it began.
    const begun = [...old.entries.values()].filter(({ state }) => state === "began").map(({ number }) => number);
    let after: number | null | undefined = Math.max(0, Math.min(old.last, ...begun) - 1);
    let isIntact = old.last === 0;
    while (after != null) {
        const page: JournalAnswer = await get(path`/jobs/${id}/journal?after=${after}`);
        for (const entry of page.entries) add(journal, entry);
        isIntact ||= page.entries.some(({ number }) => number === old.last);
        after = page.next;
    }
    // A retry from a step drops the newest entries, and their numbers are not used again.
    return isIntact ? journal : readOn(id, empty());
}

function add(journal: Journal, entry: EntryAnswer): void {
    const { key, number, took_ms, value } = entry;
    const at = Date.parse(entry.at);
    journal.last = number;
    if (!OWN_NOTE.test(key))
        journal.entries.set(key, { key, number, at, tookMs: took_ms ?? undefined, state: stateOf(entry) });
    if (!key.startsWith(CHILDREN)) return;
    for (const [child, id] of Object.entries(value ?? {}))
        if (typeof id === "string" && pathOfId(id)) journal.children.set(child, { id, at });
}

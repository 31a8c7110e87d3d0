/** What a run says, as server-sent events. */

import { setTimeout as sleep } from "node:timers/promises";

import { type Api, mayRepeat } from "../api.js";
import type { Heard, Said } from "../cluster.js";
import { BravoError } from "../errors.js";

/** A stream that is silent for so long is broken: a node says something every 15 seconds. */
const SILENCE_MS = 60_000;
const PAUSE_MS = 500;
/** How long no node may answer. */
const PATIENCE_MS = 30_000;

interface Event {
    id: string | undefined;
    event: string;
    data: string;
}

/** The events until the run is over. After a broken connection another node goes on where it was. */
export async function* watch(api: Api, path: string, signal?: AbortSignal): AsyncGenerator<Heard, void, undefined> {
    let last: string | undefined;
    // Patience begins with a failure, since a silent node or a slow reader may have taken longer than all of it.
    let failedAt: number | undefined;
    for (;;) {
        const ended = new AbortController();
        const abort = (): void => {
            ended.abort(signal?.reason);
        };
        signal?.addEventListener("abort", abort);
        let timer = setTimeout(abort, SILENCE_MS);
        try {
            signal?.throwIfAborted();
            const headers: Record<string, string> = last === undefined ? {} : { "last-event-id": last };
            const answer = await api.open(path, headers, ended.signal);
            // The last event was the end.
            if (answer.status === 204) return;
            for await (const { id, event, data } of events(answer)) {
                clearTimeout(timer);
                timer = setTimeout(abort, SILENCE_MS);
                failedAt = undefined;
                last = id ?? last;
                if (event === "end") return;
                if (event === "missed") yield { missed: true };
                if (event === "data") yield JSON.parse(data) as Said;
                if (event === "reset") yield { ...(JSON.parse(data) as { step: string }), reset: true };
            }
        } catch (error) {
            signal?.throwIfAborted();
            if (error instanceof BravoError && !mayRepeat(error.code)) throw error;
            failedAt ??= Date.now();
            if (Date.now() - failedAt > PATIENCE_MS) throw error;
            api.moveOn();
        } finally {
            clearTimeout(timer);
            signal?.removeEventListener("abort", abort);
            // Whoever reads no further has the connection closed.
            ended.abort();
        }
        await sleep(PAUSE_MS);
    }
}

/** Takes the lines of a stream apart. */
async function* events(answer: Response): AsyncGenerator<Event, void, undefined> {
    const decoder = new TextDecoder();
    let text = "";
    let next: Event = { id: undefined, event: "message", data: "" };
    for await (const chunk of answer.body ?? []) {
        text += decoder.decode(chunk as Uint8Array, { stream: true });
        const lines = text.split(/\r?\n/);
        text = lines.pop() ?? "";
        for (const line of lines) {
            const [, field, value = ""] = /^(\w*)(?:: ?(.*))?$/s.exec(line) ?? [];
            if (line === "") {
                yield next;
                next = { id: undefined, event: "message", data: "" };
            } else if (field === "id" || field === "event") next[field] = value;
            else if (field === "data") next.data += next.data === "" ? value : `\n${value}`;
        }
    }
}

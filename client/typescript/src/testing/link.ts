/** Links in a test. They lead nowhere. */

import type { Signed } from "../cluster.js";
import { BravoError } from "../errors.js";
import type { Row } from "./row.js";
import { questions } from "./waits.js";

const STREAM_LINK_MS = 600_000;

/** One to an open question of a run, else to its stream. */
export function link(row: Row, question: string | undefined, ttlMs: number | undefined, nowMs: number): Signed {
    if (question !== undefined && !questions(row).some(({ name }) => name === question)) {
        throw new BravoError("not_found", `run ${row.id} has no open question "${question}"`);
    }
    const [path, ms] =
        question === undefined ? [`api/v1/jobs/${row.id}/stream`, ttlMs ?? STREAM_LINK_MS] : ["answer", ttlMs];
    const expires_at = ms === undefined ? null : new Date(nowMs + ms).toISOString();
    return { url: `http://bravo.invalid/${path}?token=test`, expires_at };
}

import type { FailedAttemptAnswer, JobAnswer } from "../../api/schema";
import { type Span, Timeline } from "../../figures/Timeline";
import { toneOf } from "../../ui/Badge";
import { Empty } from "../../ui/layout";

type Attempt = Omit<FailedAttemptAnswer, "ended_at"> & { ended_at?: string | null; state: string };

/** The attempts, and the time before each: that tells a lack of workers, or a long backoff, from slow work. */
export function Attempts({ job }: { job: JobAnswer }) {
    const { attempt, started_at, finished_at, worker_id, state } = job;
    const attempts = (job.failed_attempts ?? []).map((each): Attempt => ({ ...each, state: "failed" }));
    if (started_at && (state === "leased" || state === "succeeded"))
        attempts.push({ attempt, started_at, ended_at: finished_at, worker_id, state });
    if (!attempts.length) return <Empty>No attempt has failed, and none is under way.</Empty>;
    // Only the last attempts are kept, and what came before them is not known.
    const first = attempts[0]?.attempt === 1 ? job.enqueued_at : undefined;
    const spans = [
        ...attempts.flatMap((each, index) => [
            ...gap(`Until attempt ${each.attempt}`, attempts[index - 1]?.ended_at ?? first, each.started_at),
            spanOf(each),
        ]),
        ...(state === "ready" || state === "scheduled" ? gap("Until the next", attempts.at(-1)?.ended_at) : []),
    ];
    return <Timeline spans={spans} />;
}

function spanOf({ attempt, worker_id, started_at, ended_at, state, error }: Attempt): Span {
    return {
        label: (
            <>
                Attempt {attempt} <span class="muted">{worker_id}</span>
            </>
        ),
        from: Date.parse(started_at),
        to: ended_at ? Date.parse(ended_at) : undefined,
        tone: toneOf(state),
        state,
        detail: error && <span class="error">{error}</span>,
    };
}

function gap(text: string, from: string | null | undefined, to?: string): Span[] {
    const label = <span class="muted">{text}</span>;
    return from ? [{ label, from: Date.parse(from), to: to ? Date.parse(to) : undefined, tone: "idle" }] : [];
}

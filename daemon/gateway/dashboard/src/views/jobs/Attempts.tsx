import type { JobAnswer } from "../../api/schema";
import { type Span, Timeline } from "../../figures/Timeline";
import { toneOf } from "../../ui/Badge";
import { Empty } from "../../ui/layout";

export function Attempts({ job }: { job: JobAnswer }) {
    const failed = job.failed_attempts ?? [];
    const label = (attempt: number, worker?: string | null) => (
        <>
            Attempt {attempt} <span class="muted">{worker}</span>
        </>
    );
    const spans = failed.map((each, index): Span => ({
        id: String(index),
        label: label(each.attempt, each.worker_id),
        from: Date.parse(each.started_at),
        to: Date.parse(each.ended_at),
        tone: "bad",
        state: "failed",
        detail: each.error && <span class="error">{each.error}</span>,
    }));
    if (job.started_at && (job.state === "leased" || job.state === "succeeded")) {
        const [from, to] = [Date.parse(job.started_at), job.finished_at ? Date.parse(job.finished_at) : undefined];
        spans.push({
            id: "last",
            label: label(job.attempt, job.worker_id),
            from,
            to,
            tone: toneOf(job.state),
            state: job.state,
        });
    }
    return spans.length ? <Timeline spans={spans} /> : <Empty>No attempt has failed, and none is under way.</Empty>;
}

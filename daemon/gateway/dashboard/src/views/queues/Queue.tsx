import { get, path } from "../../api/http";
import type { JobListAnswer, QueueAnswer, WhyAnswer } from "../../api/schema";
import { useGet, useLoad } from "../../state/load";
import { hrefWith, search } from "../../state/route";
import { AwaitPage } from "../../ui/Await";
import { count, duration } from "../../ui/format";
import { Card, Facts, Notice, Page } from "../../ui/layout";
import { idLink, link } from "../../ui/values";
import { Enqueue } from "../jobs/actions";
import { JobList } from "../jobs/JobList";
import { Configure, QueueActions } from "./actions";
import { Load } from "./Load";
import { QueueState, QueueStats } from "./parts";

export function Queue({ id }: { id: string }) {
    const loaded = useGet<QueueAnswer>(path`/queues/${id}`);
    return (
        <AwaitPage of={loaded} title={id} parent="Queues">
            {(queue) => (
                <Page
                    title={id}
                    parent="Queues"
                    badge={<QueueState queue={queue} />}
                    actions={
                        <>
                            <Enqueue queue={id} />
                            <QueueActions queue={queue} />
                        </>
                    }
                >
                    {queue.ready > 0 && <WhyReady queue={id} />}
                    <div class="stats">
                        <QueueStats queues={[queue]} to={(state) => hrefWith({ state })} />
                    </div>
                    <Load queue={id} />
                    <Card title="Jobs">
                        <JobList queue={id} />
                    </Card>
                    <Card title="Configuration" actions={<Configure queue={queue} />}>
                        <Configuration queue={queue} />
                    </Card>
                </Page>
            )}
        </AwaitPage>
    );
}

/** Nodes tell why a job waits, not why a queue does, so one of its ready jobs speaks for it. */
function WhyReady({ queue }: { queue: string }) {
    const { data } = useLoad(queue, async () => {
        const [job] = (await get<JobListAnswer>(`/jobs${search({ queue, state: "ready", limit: 1 })}`)).jobs;
        return { job, why: job && (await get<WhyAnswer>(path`/jobs/${job.id}/why`)) };
    });
    // To wait for one's turn is no news, and would come and go with each refresh.
    if (!data?.why || ["not_waiting", "behind"].includes(data.why.reason)) return null;
    return (
        <Notice tone="warn">
            {idLink(data.job?.id)} waits: {data.why.detail}.
        </Notice>
    );
}

function Configuration({ queue }: { queue: QueueAnswer }) {
    const { backoff, rate_limit } = queue;
    const span = (ms: number | null | undefined) => ms != null && duration(ms);
    return (
        <Facts
            facts={{
                Attempts: queue.max_attempts,
                Lease: span(queue.lease_ms),
                Backoff:
                    backoff?.initial_ms != null &&
                    backoff.max_ms != null &&
                    `${duration(backoff.initial_ms)} to ${duration(backoff.max_ms)}`,
                "In flight at most": queue.max_in_flight ?? "no limit",
                "Rate limit": rate_limit ? `${rate_limit.per_second} a second` : "none",
                "Ready at most": queue.max_ready != null && count(queue.max_ready),
                Retention: span(queue.retention_ms),
                "Dead letters to": link("queues", queue.dead_letter),
                "Type of agent": queue.agent_type ?? queue.name,
            }}
        />
    );
}

import type { JobAnswer, JobListAnswer } from "../../api/schema";
import { route } from "../../state/route";
import { Await } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { elapsed } from "../../ui/format";
import { Pager, Table } from "../../ui/Table";
import { Ago, ErrorLine, idLink, link } from "../../ui/values";
import { BulkActions, BulkStanding } from "../search/Bulk";
import { wholeFilter } from "../search/filter";
import { attributes, Choices, noneFound, useFound } from "../search/parts";
import { useWaits } from "./waits";

const STATES = ["ready", "leased", "scheduled", "blocked", "succeeded", "dead", "cancelled"];

/** The jobs that the address asks for. */
export function JobList({ queue, project }: { queue?: string; project?: string }) {
    const { state } = route.value.query;
    const filter = wholeFilter("jobs", { queue, project, state });
    const loaded = useFound<JobListAnswer>("jobs", filter);
    const waits = useWaits(loaded.data?.jobs ?? []);
    return (
        <>
            <Choices name="state" states={STATES} />
            <BulkStanding />
            <Await of={loaded}>
                {(page) => (
                    <>
                        {page.jobs.length > 0 && <BulkActions kind="jobs" filter={filter} state={state} />}
                        <Table
                            rows={page.jobs}
                            id={(job) => job.id}
                            empty={noneFound("jobs", page.next_cursor)}
                            columns={{
                                Job: (job) => idLink(job.id),
                                State: (job) => (
                                    <>
                                        <Badge state={job.state} />
                                        {waits.get(job.id) && <div class="muted">{waits.get(job.id)}</div>}
                                    </>
                                ),
                                ...(queue ? {} : { Queue: (job: JobAnswer) => link("queues", job.queue) }),
                                Project: (job) => job.project_id,
                                ...(page.jobs.some((job) => job.metadata.attributes) && {
                                    Attributes: (job: JobAnswer) => attributes("jobs", job.metadata),
                                }),
                                Attempt: (job) => `${job.attempt} of ${job.max_attempts}`,
                                Enqueued: (job) => <Ago time={job.enqueued_at} />,
                                Took: (job) =>
                                    job.started_at && job.finished_at && elapsed(job.started_at, job.finished_at),
                                Error: (job) => job.error && <ErrorLine text={job.error} />,
                            }}
                        />
                        <Pager next={page.next_cursor} />
                    </>
                )}
            </Await>
        </>
    );
}

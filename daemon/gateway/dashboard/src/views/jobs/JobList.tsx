import type { JobAnswer, JobListAnswer } from "../../api/schema";
import { useGet } from "../../state/load";
import { route, search } from "../../state/route";
import { Await } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { Tabs } from "../../ui/filters";
import { elapsed } from "../../ui/format";
import { Pager, Table } from "../../ui/Table";
import { Ago, ErrorLine, idLink, link } from "../../ui/values";

const STATES = ["ready", "leased", "scheduled", "blocked", "succeeded", "dead", "cancelled"];

/** Jobs by the state and the page that the address names. */
export function JobList({ queue, project }: { queue?: string; project?: string }) {
    const { state, cursor } = route.value.query;
    const loaded = useGet<JobListAnswer>(
        `/jobs${search({ queue, state, project_id: project, cursor, limit: 25 })}`,
        2_000,
    );
    return (
        <>
            <Tabs name="state" options={[["", "all"], ...STATES.map((each): [string, string] => [each, each])]} />
            <Await of={loaded}>
                {(page) => (
                    <>
                        <Table
                            rows={page.jobs}
                            id={(job) => job.id}
                            empty={
                                page.next_cursor
                                    ? "None so far; the next page looks further."
                                    : "There are no such jobs."
                            }
                            columns={{
                                Job: (job) => idLink(job.id),
                                State: (job) => <Badge state={job.state} />,
                                ...(queue ? {} : { Queue: (job: JobAnswer) => link("queues", job.queue) }),
                                Project: (job) => job.project_id,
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

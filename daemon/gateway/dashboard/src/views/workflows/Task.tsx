import { useEffect, useRef } from "preact/hooks";
import { path } from "../../api/http";
import type { JobAnswer, TaskAnswer, TaskItemListAnswer, WorkflowAnswer } from "../../api/schema";
import { SELDOM_MS, useGet } from "../../state/load";
import { hrefWith, route, search } from "../../state/route";
import { Await } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { BriefJson, Json } from "../../ui/Json";
import { Card, Facts, Notice } from "../../ui/layout";
import { Pager, Table } from "../../ui/Table";
import { ErrorLine, idLink, link, moment } from "../../ui/values";
import { Attempts } from "../jobs/Attempts";
import { RetryFrom, TaskActions } from "./actions";
import { standing, type Whys } from "./reasons";

/** The chosen task: what went in, what came out, and its attempts or items. */
export function Task({ workflow, task, whys }: { workflow: WorkflowAnswer; task: TaskAnswer; whys: Whys }) {
    const address = path`/workflows/${workflow.id}/tasks/${task.id}`;
    const job = useGet<JobAnswer>(task.job_id ? path`/jobs/${task.job_id}` : undefined, 2_000).data;
    const alone = useGet<TaskAnswer>(task.result_left_out ? address : undefined, SELDOM_MS).data;
    const result = task.result ?? alone?.result;
    const frame = useRef<HTMLDivElement>(null);
    useEffect(() => frame.current?.scrollIntoView({ block: "nearest" }), []);
    const actions = (
        <>
            <TaskActions why={whys.get(task.id)} />
            <RetryFrom workflow={workflow} task={task} />
            <a class="button" href={hrefWith({ task: undefined })}>
                Close
            </a>
        </>
    );
    return (
        <div ref={frame}>
            <Card title={`Task ${task.id}`} note={standing(task, whys).text} actions={actions}>
                {task.error && <Notice tone="bad">{task.error}</Notice>}
                <Facts
                    facts={{
                        Queue: link("queues", task.queue),
                        Job: idLink(task.job_id),
                        "Sub-workflow": idLink(task.workflow_id),
                        "Depends on": task.depends_on.join(", "),
                        Started: moment(task.started_at),
                        Finished: moment(task.finished_at),
                    }}
                />
                <div class="columns">
                    {job?.payload !== undefined && (
                        <div>
                            <h3>Input</h3>
                            <Json value={job.payload} />
                        </div>
                    )}
                    {result != null && (
                        <div>
                            <h3>Result</h3>
                            <Json value={result} />
                        </div>
                    )}
                </div>
                {job && job.attempt > 0 && <Attempts job={job} />}
                {task.items && <Items address={address} />}
            </Card>
        </div>
    );
}

function Items({ address }: { address: string }) {
    const loaded = useGet<TaskItemListAnswer>(
        `${address}/items${search({ limit: 25, cursor: route.value.query.cursor })}`,
    );
    return (
        <Await of={loaded}>
            {(page) => (
                <>
                    <Table
                        rows={page.items}
                        id={({ index }) => index}
                        empty="Its list is empty."
                        columns={{
                            Index: ({ index }) => index,
                            State: ({ state }) => <Badge state={state} />,
                            Item: ({ item }) => <BriefJson value={item} />,
                            "Job or part": (item) => idLink(item.workflow_id ?? item.job_id),
                            Outcome: ({ error, result }) =>
                                error ? <ErrorLine text={error} /> : result != null && <BriefJson value={result} />,
                        }}
                    />
                    <Pager next={page.next_cursor} />
                </>
            )}
        </Await>
    );
}

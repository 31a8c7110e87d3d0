/** All tasks of a workflow, by time or as a table. */
import { useState } from "preact/hooks";
import type { TaskAnswer } from "../../api/schema";
import { type Span, Timeline } from "../../figures/Timeline";
import { hrefWith } from "../../state/route";
import { Badge } from "../../ui/Badge";
import { count } from "../../ui/format";
import { Empty } from "../../ui/layout";
import { Table } from "../../ui/Table";
import { Ago, ErrorLine, idLink, link, Meter } from "../../ui/values";
import { standing, type Whys } from "./reasons";

const AT_ONCE = 100;

interface Props {
    tasks: TaskAnswer[];
    whys: Whys;
}

/** The first tasks, and a button for more: a workflow may have 10,000. */
function useFirst(tasks: TaskAnswer[]) {
    const [shown, setShown] = useState(AT_ONCE);
    const more = tasks.length > shown && (
        <button onClick={() => setShown(shown * 2)}>Show more of {count(tasks.length)}</button>
    );
    return [tasks.slice(0, shown), more] as const;
}

const taskLink = ({ id }: TaskAnswer) => <a href={hrefWith({ task: id })}>{id}</a>;

export function TaskTimeline({ tasks, whys, since }: Props & { since: string }) {
    const ends = new Map(tasks.map(({ id, finished_at }) => [id, Date.parse(finished_at ?? since)]));
    // A task that waits for a worker has not started, and may be the very one that holds everything up.
    const start = ({ started_at, depends_on }: TaskAnswer) =>
        started_at ? Date.parse(started_at) : Math.max(Date.parse(since), ...depends_on.map((id) => ends.get(id) ?? 0));
    const [begun, more] = useFirst(
        tasks.filter((task) => task.started_at ?? task.state === "ready").sort((a, b) => start(a) - start(b)),
    );
    const spans = begun.map((task): Span => {
        const { tone, text } = standing(task, whys);
        const state = whys.has(task.id) ? text.charAt(0).toLowerCase() + text.slice(1) : task.state;
        return {
            id: task.id,
            label: taskLink(task),
            from: start(task),
            to: task.finished_at ? Date.parse(task.finished_at) : undefined,
            tone,
            state: task.attempt > 1 ? `${state}, attempt ${task.attempt}` : state,
            detail: task.error && <ErrorLine text={task.error} />,
        };
    });
    return spans.length ? (
        <>
            <Timeline spans={spans} />
            {more}
        </>
    ) : (
        <Empty>No task has begun.</Empty>
    );
}

export function TaskTable({ tasks, whys }: Props) {
    const [rows, more] = useFirst(tasks);
    return (
        <>
            <Table
                rows={rows}
                id={({ id }) => id}
                empty="It has no tasks."
                numbers={["Attempt"]}
                columns={{
                    Task: taskLink,
                    State: (task) => <Badge state={task.state} tone={standing(task, whys).tone} />,
                    Attempt: ({ attempt }) => attempt,
                    Queue: ({ queue }) => link("queues", queue),
                    "Waits for": ({ blocked_on }) => blocked_on?.join(", "),
                    Items: ({ items }) => items && <Meter value={items.done} max={items.total} />,
                    "Job or part": (task) => idLink(task.workflow_id ?? task.job_id),
                    Finished: ({ finished_at }) => finished_at && <Ago time={finished_at} />,
                    Error: ({ error }) => error && <ErrorLine text={error} />,
                }}
            />
            {more}
        </>
    );
}

import { path } from "../../api/http";
import type { WorkflowAnswer } from "../../api/schema";
import { useEffect, useState } from "preact/hooks";
import { Graph } from "../../figures/Graph";
import { SELDOM_MS, useGet } from "../../state/load";
import { hrefWith, route } from "../../state/route";
import { AwaitPage } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { Tabs } from "../../ui/filters";
import { elapsed } from "../../ui/format";
import { Json } from "../../ui/Json";
import { Card, Facts, Notice, Page } from "../../ui/layout";
import { idLink, link, moment } from "../../ui/values";
import { attributes } from "../search/parts";
import { WorkflowActions } from "./actions";
import { Holdups } from "./Holdups";
import { standing, useWhys } from "./reasons";
import { Task } from "./Task";
import { TaskTable, TaskTimeline } from "./Tasks";
import { Progress } from "./Workflows";

export function Workflow({ id }: { id: string }) {
    // An answer has all results, so that of a large workflow is read less often: once in 2 s for 1,000 tasks.
    const [everyMs, setEveryMs] = useState(0);
    const loaded = useGet<WorkflowAnswer>(path`/workflows/${id}`, everyMs);
    const { status, tasks_total = 0 } = loaded.data ?? {};
    useEffect(() => setEveryMs(status === "succeeded" ? SELDOM_MS : tasks_total * 2), [status, tasks_total]);
    return (
        <AwaitPage of={loaded} title={id} parent="Workflows">
            {(workflow) => <Shown workflow={workflow} />}
        </AwaitPage>
    );
}

function Shown({ workflow }: { workflow: WorkflowAnswer }) {
    const { id, name, status, phase, error } = workflow;
    const tasks = workflow.tasks ?? [];
    const { task: chosen, show } = route.value.query;
    const whys = useWhys(workflow);
    const task = tasks.find((task) => task.id === chosen);
    const nodes = tasks.map((task) => ({
        id: task.id,
        dependsOn: task.depends_on,
        to: hrefWith({ task: task.id }),
        isChosen: task.id === chosen,
        ...standing(task, whys),
    }));
    return (
        <Page
            title={name || id}
            parent="Workflows"
            badge={<Badge state={status} />}
            actions={<WorkflowActions workflow={workflow} />}
        >
            {error && <Notice tone="bad">{error}</Notice>}
            <Holdups workflow={workflow} whys={whys} />
            <div class="card">
                <Facts
                    facts={{
                        Id: <span class="id">{id}</span>,
                        Tasks: <Progress workflow={workflow} />,
                        Phase: phase !== "forward" && phase?.replace("_", " "),
                        Project: workflow.project_id,
                        Attributes: attributes("workflows", workflow.metadata),
                        "Part of": idLink(workflow.parent_id),
                        Template: workflow.template && (
                            <>
                                {link("templates", workflow.template)}, version {workflow.template_version}
                            </>
                        ),
                        Started: moment(workflow.started_at),
                        Duration: elapsed(workflow.started_at, workflow.finished_at),
                        Deadline: moment(workflow.deadline),
                    }}
                />
            </div>
            <Card title="Graph">
                <Graph nodes={nodes} />
            </Card>
            {task && <Task key={task.id} workflow={workflow} task={task} whys={whys} />}
            <Card
                title="Tasks"
                actions={
                    <Tabs
                        name="show"
                        options={[
                            ["", "Timeline"],
                            ["table", "Table"],
                        ]}
                    />
                }
            >
                {show === "table" ? (
                    <TaskTable tasks={tasks} whys={whys} />
                ) : (
                    <TaskTimeline tasks={tasks} whys={whys} since={workflow.started_at} />
                )}
            </Card>
            {workflow.input != null && (
                <Card title="Input">
                    <Json value={workflow.input} />
                </Card>
            )}
        </Page>
    );
}

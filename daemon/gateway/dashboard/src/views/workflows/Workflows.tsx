import { get } from "../../api/http";
import type { WorkflowAnswer, WorkflowListAnswer } from "../../api/schema";
import { useLoad } from "../../state/load";
import { href, route, search } from "../../state/route";
import { Await } from "../../ui/Await";
import { Badge, toneOf } from "../../ui/Badge";
import { Filters, Tabs } from "../../ui/filters";
import { elapsed } from "../../ui/format";
import { Page } from "../../ui/layout";
import { Pager, Table } from "../../ui/Table";
import { Ago, ErrorLine, link, Meter } from "../../ui/values";

const STATES = ["running", "paused", "succeeded", "failed", "cancelled"];

export function Workflows() {
    const { status, project, template, hours, cursor } = route.value.query;
    const loaded = useLoad(search({ status, project, template, hours, cursor, limit: 25 }), () => {
        const since = Number(hours) > 0 ? new Date(Date.now() - Number(hours) * 3_600_000).toJSON() : undefined;
        return get<WorkflowListAnswer>(
            `/workflows${search({ status, project_id: project, template, started_after: since, cursor, limit: 25 })}`,
        );
    });
    return (
        <Page
            title="Workflows"
            actions={
                <a class="button" href={href(["templates"])}>
                    Start from a template
                </a>
            }
        >
            <div class="card">
                <Filters
                    filters={[
                        { name: "project", label: "Project" },
                        { name: "template", label: "Template" },
                    ]}
                />
                <div class="card-head">
                    <Tabs
                        name="status"
                        options={[["", "all"], ...STATES.map((each): [string, string] => [each, each])]}
                    />
                    <Tabs
                        name="hours"
                        options={[
                            ["", "any time"],
                            ["1", "last hour"],
                            ["24", "last day"],
                        ]}
                    />
                </div>
                <Await of={loaded}>
                    {(page) => (
                        <>
                            <WorkflowTable workflows={page.workflows} />
                            <Pager next={page.next_cursor} />
                        </>
                    )}
                </Await>
            </div>
        </Page>
    );
}

export function Progress({ workflow: { tasks_total, tasks_open, status } }: { workflow: WorkflowAnswer }) {
    return <Meter value={tasks_total - tasks_open} max={tasks_total} tone={toneOf(status)} />;
}

export function WorkflowTable({ workflows }: { workflows: WorkflowAnswer[] }) {
    return (
        <Table
            rows={workflows}
            id={({ id }) => id}
            empty="There are no such workflows."
            columns={{
                Workflow: ({ id, name, error }) => (
                    <>
                        <a href={href(["workflows", id])}>{name || id}</a> {name && <span class="id muted">{id}</span>}
                        {error && <ErrorLine text={error} />}
                    </>
                ),
                Status: ({ status }) => <Badge state={status} />,
                Tasks: (workflow) => <Progress workflow={workflow} />,
                Project: ({ project_id }) => project_id,
                Template: ({ template }) => link("templates", template),
                Started: ({ started_at }) => <Ago time={started_at} />,
                Duration: ({ started_at, finished_at }) => elapsed(started_at, finished_at),
            }}
        />
    );
}

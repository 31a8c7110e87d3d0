import type { WorkflowAnswer, WorkflowListAnswer } from "../../api/schema";
import { href, route } from "../../state/route";
import { Await } from "../../ui/Await";
import { Badge, toneOf } from "../../ui/Badge";
import { Filters } from "../../ui/filters";
import { elapsed } from "../../ui/format";
import { Page } from "../../ui/layout";
import { Pager, Table } from "../../ui/Table";
import { Ago, ErrorLine, link, Meter } from "../../ui/values";
import { BulkActions, BulkStanding } from "../search/Bulk";
import { wholeFilter } from "../search/filter";
import { attributes, Choices, noneFound, useFound } from "../search/parts";

const STATES = ["running", "paused", "succeeded", "failed", "cancelled"];

export function Workflows() {
    const { status, project, template } = route.value.query;
    const filter = wholeFilter("workflows", { project, template, status });
    const loaded = useFound<WorkflowListAnswer>("workflows", filter);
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
                        {
                            name: "filter",
                            label: "Filter",
                            isWide: true,
                            placeholder: "attributes.customer = acme",
                        },
                    ]}
                />
                <Choices name="status" states={STATES} />
                <BulkStanding />
                <Await of={loaded}>
                    {(page) => (
                        <>
                            {page.workflows.length > 0 && (
                                <BulkActions kind="workflows" filter={filter} state={status} />
                            )}
                            <WorkflowTable page={page} />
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

export function WorkflowTable({ page: { workflows, next_cursor } }: { page: WorkflowListAnswer }) {
    return (
        <Table
            rows={workflows}
            id={({ id }) => id}
            empty={noneFound("workflows", next_cursor)}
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
                ...(workflows.some(({ metadata }) => metadata?.attributes) && {
                    Attributes: ({ metadata }: WorkflowAnswer) => attributes("workflows", metadata),
                }),
                Template: ({ template }) => link("templates", template),
                Started: ({ started_at }) => <Ago time={started_at} />,
                Duration: ({ started_at, finished_at }) => elapsed(started_at, finished_at),
            }}
        />
    );
}

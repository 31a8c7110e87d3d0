import type { QuestionListAnswer } from "../../api/schema";
import { useGet } from "../../state/load";
import { href, route, search } from "../../state/route";
import { Await } from "../../ui/Await";
import { Card, Empty, Page } from "../../ui/layout";
import { Pager, Table } from "../../ui/Table";
import { Ago } from "../../ui/values";
import { TaskActions } from "../workflows/actions";
import { TASKS_MAX, useApprovals, WORKFLOWS_MAX } from "./approvals";
import { Question } from "./Question";

export function Inbox() {
    const questions = useGet<QuestionListAnswer>(
        `/questions${search({ limit: 20, cursor: route.value.query.cursor })}`,
    );
    const approvals = useApprovals();
    return (
        <Page title="Inbox" about="What runs and workflows ask of people.">
            <Await of={questions}>
                {(page) => (
                    <>
                        {!page.questions.length && (
                            <Card title="Questions">
                                <Empty>No run waits for an answer.</Empty>
                            </Card>
                        )}
                        <div class="columns">
                            {page.questions.map((question) => (
                                <Question key={`${question.job_id} ${question.name}`} question={question} />
                            ))}
                        </div>
                        <Pager next={page.next_cursor} />
                    </>
                )}
            </Await>
            <Card
                title="Approvals"
                note={`Of the ${WORKFLOWS_MAX} newest running workflows with up to ${TASKS_MAX} tasks, without their sub-workflows.`}
            >
                <Await of={approvals}>
                    {(rows) => (
                        <Table
                            rows={rows}
                            id={({ workflow, task }) => `${workflow.id} ${task.id}`}
                            empty="None of them waits for an approval."
                            columns={{
                                Workflow: ({ workflow }) => (
                                    <a href={href(["workflows", workflow.id])}>{workflow.name || workflow.id}</a>
                                ),
                                Task: ({ task }) => task.id,
                                Project: ({ workflow }) => workflow.project_id,
                                Asked: ({ task }) => <Ago time={task.started_at} />,
                                Actions: ({ workflow, task }) => <TaskActions workflow={workflow} task={task} />,
                            }}
                        />
                    )}
                </Await>
            </Card>
        </Page>
    );
}

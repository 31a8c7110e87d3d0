import { path, send } from "../../api/http";
import { isObject } from "../../api/json";
import type { QuestionAnswer } from "../../api/schema";
import { may } from "../../api/session";
import { Form } from "../../form/Form";
import { Action, perform } from "../../ui/Action";
import { Json } from "../../ui/Json";
import { Card } from "../../ui/layout";
import { Ago, idLink } from "../../ui/values";

/** A run's question, with a form that is made from its schema. Without one it is most often a matter of yes or no. */
export function Question({ question }: { question: QuestionAnswer }) {
    const { job_id, name, data, until } = question;
    const title = question.title || name;
    const schema = isObject(question.schema) ? question.schema : undefined;
    const answer = async (value: unknown) => {
        await send("POST", path`/jobs/${job_id}/signals/${name}`, value);
        return `Answered ${name} of ${job_id}.`;
    };
    const note = (
        <>
            Asked <Ago time={question.asked_at} /> by {idLink(job_id)} in {question.queue}, project{" "}
            {question.project_id}.
            {until && (
                <>
                    {" "}
                    Expires <Ago time={until} />.
                </>
            )}
        </>
    );
    return (
        <Card title={title} note={note}>
            {data != null && <Json value={data} />}
            {!schema || schema.type === "boolean" ? (
                <div class="actions">
                    <Action label="Yes" needs="run.signal" look="primary" run={() => answer(true)} />
                    <Action label="No" needs="run.signal" run={() => answer(false)} />
                    {!schema && (
                        <Action
                            label="Answer otherwise"
                            needs="run.signal"
                            ask={{ title, schema: { title: "Answer" } }}
                            run={answer}
                        />
                    )}
                </div>
            ) : (
                may("run.signal") && (
                    <Form schema={{ title: "Answer", ...schema }} submit={(value) => perform(() => answer(value))}>
                        <button class="primary">Answer</button>
                    </Form>
                )
            )}
        </Card>
    );
}

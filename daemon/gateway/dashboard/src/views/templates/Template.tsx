import { useState } from "preact/hooks";
import { path, send } from "../../api/http";
import { isObject } from "../../api/json";
import type { PreviewAnswer, TaskBody, TemplateAnswer } from "../../api/schema";
import { may } from "../../api/session";
import { Graph, type GraphNode } from "../../figures/Graph";
import { object } from "../../form/fields";
import { Form } from "../../form/Form";
import { SELDOM_MS, useGet } from "../../state/load";
import { href } from "../../state/route";
import { perform } from "../../ui/Action";
import { AwaitPage } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { duration } from "../../ui/format";
import { Json } from "../../ui/Json";
import { Card, Notice, Page } from "../../ui/layout";
import { start } from "../workflows/actions";

export function Template({ id }: { id: string }) {
    const loaded = useGet<TemplateAnswer>(path`/templates/${id}`, SELDOM_MS);
    return (
        <AwaitPage of={loaded} title={id} parent="Templates">
            {(template) => (
                <Page
                    title={id}
                    parent="Templates"
                    badge={<Badge state={`version ${template.version ?? 1}`} />}
                    about={template.description}
                    actions={
                        <a class="button" href={href(["workflows"], { template: id })}>
                            Its workflows
                        </a>
                    }
                >
                    <Card title="Graph">
                        <Graph nodes={(template.tasks as TaskBody[]).map(nodeOf)} />
                    </Card>
                    <Start key={template.version} name={id} template={template} />
                </Page>
            )}
        </AwaitPage>
    );
}

function nodeOf(task: TaskBody): GraphNode {
    const words = [
        task.queue && `Job in ${task.queue}`,
        task.approval && "Approval",
        task.wait_signal && `Signal ${task.wait_signal}`,
        task.timer_ms != null && `Timer of ${duration(task.timer_ms)}`,
        task.workflow && "Sub-workflow",
        task.foreach != null && "for each item",
        task.when != null && "on a condition",
    ];
    return { id: task.id, dependsOn: task.depends_on ?? [], tone: "idle", text: words.filter(Boolean).join(", ") };
}

function Start({ name, template }: { name: string; template: TemplateAnswer }) {
    const [preview, setPreview] = useState<PreviewAnswer>();
    const { version, input } = template;
    const parameters = template.parameters ?? {};
    const hasFields = isObject(parameters.properties) && Object.keys(parameters.properties).length > 0;
    const own = {
        name: { type: "string", title: "Name of the workflow" },
        project_id: { type: "string", title: "Project" },
    };
    // References within the parameters are to their own document, whose definitions therefore stay at the top.
    const schema = {
        $defs: parameters.$defs,
        definitions: parameters.definitions,
        ...object(
            { ...own, input: hasFields ? parameters : { title: "Input" } },
            hasFields ? ["name", "input"] : ["name"],
        ),
    };
    const submit = async (value: unknown, button: string) => {
        const body = value as { input?: unknown };
        setPreview(undefined);
        if (button === "start") await perform(() => start({ ...body, template: name, template_version: version }));
        else
            setPreview(
                await send<PreviewAnswer>("POST", path`/templates/${name}/preview?version=${version ?? 1}`, {
                    input: body.input,
                }),
            );
    };
    return (
        <div class="columns">
            <Card title="Start a workflow">
                <Form schema={schema} initial={{ name, input: input ?? undefined }} submit={submit}>
                    <button value="preview">Preview</button>
                    {may("workflow.start") && (
                        <button class="primary" value="start">
                            Start
                        </button>
                    )}
                </Form>
            </Card>
            {preview ? (
                <Card title="Preview">
                    {preview.errors.map(({ path, detail }) => (
                        <Notice key={path + detail} tone="bad">
                            {path}: {detail}
                        </Notice>
                    ))}
                    {!preview.errors.length && <Notice tone="good">It would start with this input.</Notice>}
                    <Json value={preview.input} />
                </Card>
            ) : (
                <Card title="Document">
                    <Json value={template} />
                </Card>
            )}
        </div>
    );
}

import { path, request, send } from "../../api/http";
import type { ArtifactListAnswer } from "../../api/schema";
import { object } from "../../form/fields";
import { useGet } from "../../state/load";
import { hrefWith, route, search } from "../../state/route";
import { Action } from "../../ui/Action";
import { Await } from "../../ui/Await";
import { Filters } from "../../ui/filters";
import { bytes } from "../../ui/format";
import { Page } from "../../ui/layout";
import { Pager, Table } from "../../ui/Table";
import { Ago } from "../../ui/values";
import { useProject } from "../project";
import { addressOf, Content, Download } from "./Content";

export function Artifacts() {
    const { project, projects } = useProject();
    const { prefix, cursor, file } = route.value.query;
    const loaded = useGet<ArtifactListAnswer>(
        project && path`/artifacts/${project}` + search({ prefix, cursor, limit: 50 }),
    );
    const chosen = loaded.data?.artifacts.find((artifact) => artifact.path === file);
    return (
        <Page
            title="Artifacts"
            about={project && `Files of the project ${project}.`}
            actions={project && <Upload project={project} />}
        >
            {project && chosen && <Content key={chosen.path} project={project} artifact={chosen} />}
            <div class="card">
                <Filters
                    filters={[
                        { name: "project", label: "Project", suggestions: projects, placeholder: project },
                        { name: "prefix", label: "Path begins with" },
                    ]}
                />
                <Await of={loaded}>
                    {(page) => (
                        <>
                            <Table
                                rows={page.artifacts}
                                id={(each) => each.path}
                                empty="There are no such artifacts."
                                numbers={["Size", "Version"]}
                                columns={{
                                    Path: (each) => (
                                        <a href={hrefWith({ project, cursor, file: each.path })}>{each.path}</a>
                                    ),
                                    Type: (each) => each.content_type,
                                    Size: (each) => bytes(each.size),
                                    Version: (each) => each.version,
                                    Changed: (each) => <Ago time={each.updated_at} />,
                                    Actions: (each) =>
                                        project && (
                                            <>
                                                <Download project={project} artifact={each} />
                                                <Delete project={project} name={each.path} />
                                            </>
                                        ),
                                }}
                            />
                            <Pager next={page.next_cursor} />
                        </>
                    )}
                </Await>
            </div>
        </Page>
    );
}

function Upload({ project }: { project: string }) {
    const schema = object(
        {
            file: { type: "file", title: "File" },
            name: { type: "string", title: "Path", description: "The file's name if empty." },
        },
        ["file"],
    );
    const upload = async ({ file, name = file.name }: { file: File; name?: string }) => {
        await request(addressOf(project, name), { method: "PUT", body: file });
        return `Stored ${name}.`;
    };
    return <Action label="Upload" needs="artifact.put" ask={{ title: `Upload to ${project}`, schema }} run={upload} />;
}

function Delete({ project, name }: { project: string; name: string }) {
    return (
        <Action
            label="Delete"
            needs="artifact.delete"
            look="danger"
            ask={{ title: `Delete ${name}?`, text: "All its versions are deleted for good." }}
            run={() => send("DELETE", addressOf(project, name)).then(() => `Deleted ${name}.`)}
        />
    );
}

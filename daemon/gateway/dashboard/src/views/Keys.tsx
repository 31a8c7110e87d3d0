import { path, send } from "../api/http";
import type { KeyAnswer, KeyListAnswer, MadeKeyAnswer } from "../api/schema";
import { object } from "../form/fields";
import { useGet } from "../state/load";
import { route, search } from "../state/route";
import { Action } from "../ui/Action";
import { Await } from "../ui/Await";
import { Page } from "../ui/layout";
import { Pager, Table } from "../ui/Table";
import { Ago } from "../ui/values";

export function Keys() {
    const loaded = useGet<KeyListAnswer>(`/keys${search({ limit: 100, cursor: route.value.query.cursor })}`);
    return (
        <Page title="Keys" about="API keys. The cluster keeps no secret, only its hash." actions={<Create />}>
            <div class="card">
                <Await of={loaded}>
                    {(page) => (
                        <>
                            <Table
                                rows={page.keys}
                                id={({ id }) => id}
                                empty="There is no key."
                                columns={{
                                    Key: ({ name, id }) => (
                                        <>
                                            {name} <span class="id muted">{id}</span>
                                        </>
                                    ),
                                    Roles: ({ roles }) => roles.join(", "),
                                    Project: ({ project_id }) => project_id ?? "all",
                                    Created: ({ created_at }) => <Ago time={created_at} />,
                                    "Last used": ({ last_used_at }) => <Ago time={last_used_at} />,
                                    Expires: ({ expires_at }) => (expires_at ? <Ago time={expires_at} /> : "never"),
                                    Actions: (key) => <Revoke apiKey={key} />,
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

const NEW_KEY = object(
    {
        name: { type: "string", title: "Name" },
        project_id: { type: "string", title: "Project", description: "All projects if empty." },
        roles: {
            type: "array",
            title: "Roles",
            items: { enum: ["read", "enqueue", "work", "admin"] },
            default: ["read"],
        },
        days: {
            type: "integer",
            title: "Expires after days",
            minimum: 1,
            maximum: 36_500,
            description: "Never if empty.",
        },
    },
    ["name", "roles"],
);

function Create() {
    const create = async ({ days, ...body }: { days?: number; roles: string[] }) => {
        if (!body.roles.length) throw new Error("A key needs a role.");
        const expires_at = days && new Date(Date.now() + days * 86_400_000).toISOString();
        const { name, key } = await send<MadeKeyAnswer>("POST", "/keys", { ...body, expires_at });
        return { text: `Created ${name}.`, secret: key ?? "" };
    };
    return <Action label="Create" needs="key.make" ask={{ title: "Create a key", schema: NEW_KEY }} run={create} />;
}

function Revoke({ apiKey: { id, name } }: { apiKey: KeyAnswer }) {
    return (
        <Action
            label="Revoke"
            needs="key.revoke"
            look="danger"
            ask={{ title: `Revoke ${name || id}?`, text: "Programs that use it are refused from now on." }}
            run={() => send("DELETE", path`/keys/${id}`).then(() => `Revoked ${name || id}.`)}
        />
    );
}

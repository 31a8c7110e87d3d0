import type { TemplateListAnswer } from "../../api/schema";
import { useGet } from "../../state/load";
import { route, search } from "../../state/route";
import { Await } from "../../ui/Await";
import { Filters } from "../../ui/filters";
import { Page } from "../../ui/layout";
import { Pager, Table } from "../../ui/Table";
import { Ago, link } from "../../ui/values";

export function Templates() {
    const { q, cursor } = route.value.query;
    const loaded = useGet<TemplateListAnswer>(`/templates${search({ q, cursor, limit: 50 })}`);
    return (
        <Page title="Templates" about="Workflows to fill in. Open one to see its graph and to start it.">
            <div class="card">
                <Filters filters={[{ name: "q", label: "Words" }]} />
                <Await of={loaded}>
                    {(page) => (
                        <>
                            <Table
                                rows={page.templates}
                                id={({ name }) => name}
                                numbers={["Version"]}
                                empty={
                                    <>
                                        There is no such template. <code>bravo template apply</code> makes one.
                                    </>
                                }
                                columns={{
                                    Template: ({ name }) => link("templates", name),
                                    Description: ({ description }) => description,
                                    Version: ({ version }) => version,
                                    Changed: ({ updated_at }) => <Ago time={updated_at} />,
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

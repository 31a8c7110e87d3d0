import type { ScalingListAnswer } from "../../api/schema";
import { useGet } from "../../state/load";
import { route, search } from "../../state/route";
import { Await } from "../../ui/Await";
import { sentence } from "../../ui/format";
import { Page } from "../../ui/layout";
import { Pager, Table } from "../../ui/Table";
import { link } from "../../ui/values";

export function Pools() {
    const address = `/scaling${search({ limit: 100, cursor: route.value.query.cursor })}`;
    const loaded = useGet<ScalingListAnswer>(address);
    return (
        <Page title="Scaling" about="How many agents of each type there should be, and why.">
            <div class="card">
                <Await of={loaded}>
                    {(page) => (
                        <>
                            <Table
                                rows={page.scaling}
                                id={(pool) => pool.agent_type}
                                empty="There is no pool yet."
                                numbers={["Present", "Needed"]}
                                columns={{
                                    Type: (pool) => link("scaling", pool.agent_type),
                                    Mode: (pool) => pool.mode,
                                    Present: (pool) => pool.current ?? "–",
                                    Needed: (pool) => <strong>{pool.recommended ?? "–"}</strong>,
                                    Why: (pool) => sentence(pool.why),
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

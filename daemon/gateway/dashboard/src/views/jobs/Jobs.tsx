import { route } from "../../state/route";
import { useShared } from "../../state/shared";
import { Filters } from "../../ui/filters";
import { Page } from "../../ui/layout";
import { Enqueue } from "./actions";
import { JobList } from "./JobList";

export function Jobs() {
    const { queue, project } = route.value.query;
    const suggestions = useShared().queues.data?.queues.map(({ name }) => name);
    return (
        <Page title="Jobs" about="Jobs and runs. Press / to open one by its id." actions={<Enqueue />}>
            <div class="card">
                <Filters
                    filters={[
                        { name: "queue", label: "Queue", suggestions },
                        { name: "project", label: "Project" },
                        {
                            name: "filter",
                            label: "Filter",
                            isWide: true,
                            placeholder: "attributes.customer = acme",
                        },
                    ]}
                />
                <JobList queue={queue} project={project} />
            </div>
        </Page>
    );
}

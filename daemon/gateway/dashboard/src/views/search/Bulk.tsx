import { useEffect } from "preact/hooks";
import { path, send } from "../../api/http";
import type { BulkProgress, JobAnswer, JobStateAnswer } from "../../api/schema";
import { useGet } from "../../state/load";
import { refresh } from "../../state/refresh";
import { go, hrefWith, route } from "../../state/route";
import { Action } from "../../ui/Action";
import { Await } from "../../ui/Await";
import { count } from "../../ui/format";
import { Notice } from "../../ui/layout";
import { idLink } from "../../ui/values";
import type { Kind } from "./filter";

/** Each action with the states of a list in which it is offered, and what it takes of jobs and of workflows. */
const ACTIONS = [
    { label: "Redrive", states: ["dead", "failed"], jobs: "are dead", workflows: "failed" },
    { label: "Retry", states: ["cancelled"], jobs: "are dead or cancelled", workflows: "failed or were cancelled" },
    {
        label: "Cancel",
        states: ["ready", "leased", "scheduled", "blocked", "running", "paused"],
        jobs: "are not over",
        workflows: "are not over",
    },
];

/** Acts on all that a filter takes, on whichever page. */
export function BulkActions({ kind, filter, state }: { kind: Kind; filter: string; state: string | undefined }) {
    if (!filter) return null;
    const start = async (action: string) => {
        const { id } = await send<JobStateAnswer>("POST", "/bulk", { action, kind, filter });
        go(hrefWith({ bulk: id }));
        return `Started the bulk action ${id}.`;
    };
    return (
        <div class="actions bulk">
            {ACTIONS.filter(({ states }) => !state || states.includes(state)).map((action) => (
                <Action
                    key={action.label}
                    label={`${action.label} all`}
                    needs="bulk.start"
                    look={action.label === "Cancel" ? "danger" : undefined}
                    ask={{
                        title: `${action.label} all these ${kind}?`,
                        text: (
                            <>
                                This takes all {kind} that {action[kind]} and match <code>{filter}</code>, also those on
                                other pages.
                            </>
                        ),
                    }}
                    run={() => start(action.label.toLowerCase())}
                />
            ))}
        </div>
    );
}

/** How far the bulk action is that the address names. */
export function BulkStanding() {
    const { bulk: id } = route.value.query;
    const loaded = useGet<JobAnswer>(id && path`/jobs/${id}`);
    const finishedAt = loaded.data?.finished_at;
    // The list beside it may be one that is read seldom.
    useEffect(() => {
        if (finishedAt) refresh();
    }, [finishedAt]);
    return id ? <Await of={loaded}>{(job) => <Standing job={job} />}</Await> : null;
}

function Standing({ job: { id, state, finished_at, progress, result, error } }: { job: JobAnswer }) {
    const { matched = 0, changed = 0, partitions_done = 0, partitions } = (result ?? progress ?? {}) as BulkProgress;
    const underWay = partitions ? `has gone through ${partitions_done} of ${partitions} partitions` : "has begun";
    const ends: Record<string, string> = { succeeded: "is done", cancelled: "was stopped", dead: "failed" };
    const stop = () => send("POST", path`/jobs/${id}/cancel`).then(() => `Asked ${id} to stop.`);
    const actions = finished_at ? (
        <a class="button" href={hrefWith({ bulk: undefined })}>
            Dismiss
        </a>
    ) : (
        <Action label="Stop" needs="job.cancel" run={stop} />
    );
    return (
        <Notice tone={state === "dead" ? "bad" : finished_at ? "good" : "busy"} actions={actions}>
            The bulk action {idLink(id)} {ends[state] ?? underWay}: {count(matched)} matched, {count(changed)} changed.{" "}
            {error}
        </Notice>
    );
}

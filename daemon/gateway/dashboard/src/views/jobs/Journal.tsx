import { path, send } from "../../api/http";
import type { EntryAnswer, JobAnswer, JournalAnswer } from "../../api/schema";
import { type Span, Timeline } from "../../figures/Timeline";
import { useGet } from "../../state/load";
import { href, route, search } from "../../state/route";
import { Action } from "../../ui/Action";
import { toneOf } from "../../ui/Badge";
import { BriefJson } from "../../ui/Json";
import { Card } from "../../ui/layout";
import { Pager } from "../../ui/Table";
import { stateOf } from "../runs/journal";

const ENTRIES_MAX = 100;

/** The steps of a run. A job without a journal shows nothing. */
export function Journal({ job }: { job: JobAnswer }) {
    const journal = useGet<JournalAnswer>(
        path`/jobs/${job.id}/journal` + search({ after: route.value.query.cursor }),
        2_000,
    ).data;
    if (!journal?.entries.length) return null;
    const entries = journal.entries.slice(0, ENTRIES_MAX);
    const hasMore = journal.next != null || journal.entries.length > ENTRIES_MAX;
    return (
        <Card title="Journal" note="The steps that this run has finished. They are not repeated.">
            <Timeline spans={entries.map((entry) => spanOf(job, entry))} />
            <Pager next={hasMore ? String(entries.at(-1)?.number) : undefined} />
        </Card>
    );
}

function spanOf(job: JobAnswer, entry: EntryAnswer): Span {
    const { key, artifact, error } = entry;
    const state = stateOf(entry);
    const to = Date.parse(entry.at);
    const detail = (
        <>
            {artifact ? (
                <a href={href(["artifacts"], { project: job.project_id, prefix: artifact.path })}>{artifact.path}</a>
            ) : (
                <BriefJson value={error ?? entry.value_base64 ?? entry.value} />
            )}
            {["dead", "cancelled"].includes(job.state) && !job.workflow_id && (
                <Action
                    label="Retry from here"
                    needs="job.retry"
                    ask={{
                        title: `Retry from ${key}?`,
                        text: "This step and all later ones are forgotten, and run again.",
                    }}
                    run={() =>
                        send("POST", path`/jobs/${job.id}/retry`, { from: key }).then(
                            () => `${job.id} runs again from ${key}.`,
                        )
                    }
                />
            )}
        </>
    );
    return {
        id: String(entry.number),
        label: key,
        from: to - (entry.took_ms ?? 0),
        to,
        tone: toneOf(state),
        state,
        detail,
    };
}

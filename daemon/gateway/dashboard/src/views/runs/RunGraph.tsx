import { get, path } from "../../api/http";
import type { WhyAnswer, WorkflowWhyAnswer } from "../../api/schema";
import { Graph, type GraphNode } from "../../figures/Graph";
import { useLoad } from "../../state/load";
import { href, hrefWith, pathOfId, route } from "../../state/route";
import { count } from "../../ui/format";
import { Card } from "../../ui/layout";
import { isHeld } from "../workflows/reasons";
import { useJournal } from "./journal";
import { type Bounds, isOpen, justBefore, latest } from "./order";
import { type Part, partsOf, type Run, standing } from "./parts";

/** Three parts fit side by side on a phone. */
const BRIEF: Bounds = { stages: 8, breadth: 3, parts: 24 };
const LONG: Bounds = { stages: 100, breadth: 50, parts: 150 };
/** The reason of each child takes a call. */
const WHYS_MAX = 50;
const WHY_MS = 300;

/** What a run has done so far, and what it waits for. A job that is no run shows nothing. */
export function RunGraph(run: Run) {
    const journal = useJournal(run.job);
    const { graph, cursor } = route.value.query;
    const isLong = graph === "long";
    const { shown, earlier, isFolded } = latest(journal ? partsOf(run, journal) : [], isLong ? LONG : BRIEF);
    const whys = useChildWhys(shown);
    if (!shown.length) return null;
    const nodes = shown.map((part): GraphNode => {
        const { id, label, child = "" } = part;
        const [why, page] = [whys.get(child), pathOfId(child)];
        const { tone, text } = why && isOpen(part) ? standing(why) : part;
        const dependsOn = justBefore(part, shown);
        return page
            ? { id, label, tone, dependsOn, text: `${text} · ${child}`, to: href(page) }
            : { id, label, tone, dependsOn, text };
    });
    return (
        <Card
            title="Graph"
            note={
                <>
                    An arrow means “later”, not “depends on”. What ran at the same time is side by side; what has no
                    known start, such as a wait that is over, is placed at its end.
                    {earlier > 0 && ` Left out: ${count(earlier)} before these.`}
                </>
            }
            actions={
                (isLong || isFolded || earlier > 0) && (
                    <a class="button" href={hrefWith({ graph: isLong ? undefined : "long", cursor })}>
                        {isLong ? "Show less" : "Show more"}
                    </a>
                )
            }
        >
            <Graph nodes={nodes} label="Steps, waits and children in the order of time" />
        </Card>
    );
}

/** Why the children that are drawn have not ended, by their ids. */
function useChildWhys(parts: Part[]): Map<string, WhyAnswer | undefined> {
    const ids = parts
        .filter(isOpen)
        .flatMap(({ child }) => child ?? [])
        .slice(0, WHYS_MAX);
    // A child may be gone since the journal was read.
    const load = () => Promise.all(ids.map(async (id) => [id, await whyOf(id).catch(() => undefined)] as const));
    return new Map(useLoad(ids.join() || undefined, load, ids.length * WHY_MS).data);
}

async function whyOf(id: string): Promise<WhyAnswer | undefined> {
    if (id.startsWith("w")) {
        const { tasks } = await get<WorkflowWhyAnswer>(path`/workflows/${id}/why?consistency=stale`);
        return tasks.find(isHeld) ?? tasks[0];
    }
    return get<WhyAnswer>(path`/jobs/${id}/why?consistency=stale`);
}

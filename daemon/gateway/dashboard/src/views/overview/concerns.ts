/** What needs somebody, in sentences. */
import type * as Api from "../../api/schema";
import { href } from "../../state/route";
import { count, duration, plural, relative } from "../../ui/format";
import type { Held } from "./held";

export interface Concern {
    tone: "bad" | "warn";
    text: string;
    to: string;
}

/** A replica is a few entries behind whenever something is written. */
export const LAG_MAX = 1_000;
const LATE_MS = 10_000;
const STUCK_MS = 300_000;
const APPROVALS_NAMED_MAX = 3;

const bad = (text: string, to: string): Concern => ({ tone: "bad", text, to });
const warn = (text: string, to: string): Concern => ({ tone: "warn", text, to });

export function ofCluster({ nodes, meta, partitions, paused }: Api.ClusterStateAnswer): Concern[] {
    const [groups, to] = [meta ? [meta, ...partitions] : partitions, href(["cluster"])];
    const leaderless = groups.filter((group) => group.leader == null);
    const members = groups.flatMap((group) => group.members);
    return [
        paused && bad("The cluster is paused since it was restored", to),
        leaderless.length > 0 && bad(`No leader for ${plural(leaderless.length, "partition")}`, to),
        ...nodes.map(({ id, state }) => {
            const lag = Math.max(0, ...members.map((member) => (member.node === id ? (member.lag ?? 0) : 0)));
            if (state !== "up") return (state === "down" ? bad : warn)(`Node ${id} is ${state}`, to);
            return lag > LAG_MAX && warn(`Node ${id} is ${count(lag)} entries behind`, to);
        }),
    ].filter((concern) => !!concern);
}

/** `served` has the queues that workers ask for, if all of those are known. */
export function ofQueue(queue: Api.QueueAnswer, served: Set<string> | undefined): Concern[] {
    const { name, ready, dead, paused, breaker } = queue;
    const [to, waited] = [href(["queues", name]), queue.oldest_ready_ms ?? 0];
    return [
        breaker !== "closed" && bad(`The breaker of ${name} is ${breaker.replace("_", " ")}: too many jobs failed`, to),
        dead > 0 && bad(`${plural(dead, "dead job")} in ${name}`, href(["queues", name], { state: "dead" })),
        paused && ready > 0 && warn(`${name} is paused with ${plural(ready, "job")} ready`, to),
        isUnserved(queue, served) &&
            warn(`No worker for ${name}: ${plural(ready, "job")} ready, the oldest for ${duration(waited)}`, to),
    ].filter((concern) => !!concern);
}

/** The nodes themselves work on the queues whose names begin with `bravo.`. */
function isUnserved({ name, paused, oldest_ready_ms }: Api.QueueAnswer, served: Set<string> | undefined): boolean {
    return !paused && (oldest_ready_ms ?? 0) > LATE_MS && served?.has(name) === false && !name.startsWith("bravo.");
}

/** The queues whose ready jobs will not start, or have not for long; those that surely will not come first. */
export function stuck(queues: Api.QueueAnswer[], served: Set<string> | undefined): Api.QueueAnswer[] {
    const rank = (queue: Api.QueueAnswer) =>
        queue.paused || queue.breaker === "open"
            ? 3
            : isUnserved(queue, served)
              ? 2
              : Number((queue.oldest_ready_ms ?? 0) > STUCK_MS);
    return queues.filter((queue) => queue.ready > 0 && rank(queue) > 0).sort((a, b) => rank(b) - rank(a));
}

export function ofHeld({ id, name, queue }: Held): Concern {
    return warn(`${name || id} is held up in ${queue}`, href(["workflows", id]));
}

export function ofWorker({ worker_id, breaker, set_aside_until }: Api.WorkerAnswer): Concern[] {
    const isResting = breaker !== "closed" || set_aside_until;
    return isResting ? [warn(`The worker ${worker_id} rests after failures`, href(["workers"]))] : [];
}

export function ofSchedule({ name, paused, next_run_at, queued }: Api.ScheduleAnswer, asOf: string): Concern[] {
    const to = href(["schedules", name]);
    const lateMs = next_run_at && !paused ? Date.parse(asOf) - Date.parse(next_run_at) : 0;
    if (lateMs > LATE_MS) return [bad(`The schedule ${name} is ${duration(lateMs)} late`, to)];
    return queued ? [warn(`The schedule ${name} has ${plural(queued, "run")} queued behind the last one`, to)] : [];
}

export function ofFailed({ id, name, finished_at }: Api.WorkflowAnswer): Concern {
    return bad(`${name || id} failed ${finished_at ? relative(finished_at) : ""}`, href(["workflows", id]));
}

export function ofQuestions({ questions, next_cursor }: Api.QuestionListAnswer): Concern[] {
    const many = (next_cursor ? "More than " : "") + plural(questions.length, "question");
    return questions.length ? [warn(`${many} without an answer`, href(["inbox"]))] : [];
}

export function ofApprovals({ approvals, next_cursor }: Api.ApprovalListAnswer): Concern[] {
    const many = (next_cursor ? "At least " : "") + plural(approvals.length, "task");
    if (approvals.length > APPROVALS_NAMED_MAX) return [warn(`${many} wait for an approval`, href(["inbox"]))];
    return approvals.map(({ workflow_id: id, workflow_name, task_id }) =>
        warn(`${workflow_name || id} waits for the approval of ${task_id}`, href(["workflows", id])),
    );
}

/** What the overview, the list of queues and a queue's own view have in common. */
import type { JobState, QueueAnswer } from "../../api/schema";
import { Badge } from "../../ui/Badge";
import { count } from "../../ui/format";
import { Stat } from "../../ui/layout";

export const COUNTED = {
    Ready: "ready",
    "In flight": "leased",
    Scheduled: "scheduled",
    Blocked: "blocked",
    Dead: "dead",
} as const;

export function QueueStats({ queues, to }: { queues: QueueAnswer[]; to: (state: JobState) => string }) {
    const stats = Object.entries(COUNTED).map(([label, state]) => {
        const sum = queues.reduce((sum, queue) => sum + queue[state], 0);
        return (
            <Stat
                key={state}
                label={label}
                value={count(sum)}
                to={to(state)}
                tone={state === "dead" && sum ? "bad" : undefined}
            />
        );
    });
    return <>{stats}</>;
}

export function QueueState({ queue: { paused, draining, breaker } }: { queue: QueueAnswer }) {
    return (
        <span class="badges">
            {paused && <Badge state="paused" />}
            {draining && <Badge state="draining" />}
            {breaker !== "closed" && <Badge state={`breaker ${breaker.replace("_", " ")}`} tone="bad" />}
            {!paused && !draining && breaker === "closed" && <Badge state="open" />}
        </span>
    );
}

/** Times in which people expect more jobs than usual. */
import { path, send } from "../../api/http";
import type { ScalingEventAnswer, ScalingEventBody, ScalingEventListAnswer } from "../../api/schema";
import { object } from "../../form/fields";
import type { Loaded } from "../../state/load";
import { Action } from "../../ui/Action";
import { Await } from "../../ui/Await";
import { Badge } from "../../ui/Badge";
import { compact, count, dateTime, duration, elapsed, plural } from "../../ui/format";
import { Card } from "../../ui/layout";
import { Table } from "../../ui/Table";

export function Events({ type, loaded }: { type: string; loaded: Loaded<ScalingEventListAnswer> }) {
    return (
        <Card
            title="Announced events"
            note="Agents are ready when an event begins. Its score is kept for 30 days."
            actions={<Announce type={type} />}
        >
            <Await of={loaded}>
                {({ events }) => (
                    <Table
                        rows={events.toReversed()}
                        id={({ name }) => name}
                        empty="None is announced."
                        columns={{
                            Event: ({ name }) => name,
                            State: ({ state }) => <Badge state={state} />,
                            When: ({ from, until }) => `${dateTime(from)} for ${elapsed(from, until)}`,
                            Expected: ({ factor }) => `${factor} × usual`,
                            Score: score,
                            Actions: (event) => <Withdraw event={event} />,
                        }}
                    />
                )}
            </Await>
        </Card>
    );
}

function score({ score }: ScalingEventAnswer): string | undefined {
    if (!score) return undefined;
    const { jobs, factor, agents_at_start, agents_max, wait_ms_max } = score;
    const came = `${plural(jobs, "job")} came${factor == null ? "" : `, ${compact(factor)} × usual`}.`;
    const atStart = agents_at_start == null ? "" : `${count(agents_at_start)} at the start, `;
    return `${came} Agents: ${atStart}${count(agents_max)} at most. Longest wait: ${duration(wait_ms_max)}.`;
}

const EVENT = object(
    {
        name: { type: "string", title: "Name", description: "An event of the same name is replaced." },
        from: { type: "string", format: "date-time", title: "From" },
        until: { type: "string", format: "date-time", title: "Until" },
        factor: { type: "number", title: "Times the usual jobs", minimum: 1, maximum: 100, default: 2 },
    },
    ["name", "from", "until", "factor"],
);

function Announce({ type }: { type: string }) {
    return (
        <Action<ScalingEventBody & { name: string }>
            label="Announce"
            needs="scaling.put_event"
            ask={{ title: `Announce an event for ${type}`, schema: EVENT }}
            run={({ name, ...event }) =>
                send("PUT", path`/scaling/${type}/events/${name}`, event).then(() => `Announced ${name}.`)
            }
        />
    );
}

function Withdraw({ event: { agent_type, name, state } }: { event: ScalingEventAnswer }) {
    const [label, text, done] =
        state === "over"
            ? ["Forget", "Its score is lost.", "Forgot"]
            : ["Withdraw", "The pool is sized without it.", "Withdrew"];
    return (
        <Action
            label={label}
            needs="scaling.delete_event"
            look="danger"
            ask={{ title: `${label} ${name}?`, text }}
            run={() => send("DELETE", path`/scaling/${agent_type}/events/${name}`).then(() => `${done} ${name}.`)}
        />
    );
}

/** Nodes tell the latest recommendation alone, so the page notes the changes that it sees. */
import type { ScalingAnswer } from "../../api/schema";

const DECISIONS_MAX = 200;

type Decision = Pick<ScalingAnswer, "agent_type" | "at" | "current" | "recommended" | "why">;

let decisions: Decision[] = [];

/** The newest first. */
export function decisionsOf(type: string): Decision[] {
    return decisions.filter((decision) => decision.agent_type === type);
}

export function noteDecision({ agent_type, at, current, recommended, why }: ScalingAnswer): void {
    if (recommended == null || decisionsOf(agent_type)[0]?.recommended === recommended) return;
    decisions = [{ agent_type, at, current, recommended, why }, ...decisions].slice(0, DECISIONS_MAX);
}

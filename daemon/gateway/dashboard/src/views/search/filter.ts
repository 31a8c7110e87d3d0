/** The controls of a list as one filter, so that a bulk action takes exactly what the list shows. */
import { route } from "../../state/route";

export type Kind = "jobs" | "workflows";

export function quoted(value: string): string {
    return /^[\w.-]+$/.test(value) ? value : `"${value.replace(/["\\]/g, "\\$&")}"`;
}

/** These fields with their values, the time that the address names, and what was typed. Empty: everything. */
export function wholeFilter(kind: Kind, fields: Record<string, string | undefined>): string {
    const { since = "", filter = "" } = route.value.query;
    const conditions = [
        ...Object.entries(fields).flatMap(([field, value]) => (value ? `${field} = ${quoted(value)}` : [])),
        ...(/^\d+[mhd]$/.test(since) ? [`${kind === "jobs" ? "enqueued_at" : "started_at"} > -${since}`] : []),
    ];
    const typed = conditions.length && /\bor\b/i.test(filter) ? `(${filter})` : filter;
    return [...conditions, typed].filter(Boolean).join(" and ");
}

import { isObject, parseJson } from "../api/json";
import type { Field } from "./fields";

/** The value that a form holds. Each control is named by the place of its field; empty ones are left out. */
export function readForm(fields: Field[], data: FormData): unknown {
    // Without a prototype, a property that is named `__proto__` is one like any other.
    const fresh = () => Object.create(null) as Record<string, unknown>;
    const whole = fresh();
    for (const [index, field] of fields.entries()) {
        const value = readField(field, data.getAll(String(index)));
        const name = field.path.at(-1);
        if (name === undefined) return value;
        if (value === undefined) continue;
        let holder = whole;
        for (const outer of field.path.slice(0, -1)) {
            const inner = holder[outer];
            holder = holder[outer] = isObject(inner) ? inner : fresh();
        }
        holder[name] = value;
    }
    return whole;
}

function readField({ kind, options, label, isRequired, initial }: Field, entries: FormDataEntryValue[]): unknown {
    if (kind === "choices") {
        const isMeant = entries.length > 0 || isRequired || initial !== undefined;
        return isMeant ? entries.map((entry) => options[Number(entry)]) : undefined;
    }
    const [entry = ""] = entries;
    if (entry === "") return undefined;
    if (typeof entry !== "string" || kind === "text") return entry;
    if (kind === "time") return new Date(entry).toISOString();
    if (kind === "choice") return options[Number(entry)];
    if (kind === "number") return /^-?[1-9]\d*$/.test(entry) ? parseJson(entry) : Number(entry);
    try {
        return parseJson(entry);
    } catch (error) {
        throw new Error(`${label} is not JSON; a text needs its quotes. ${(error as Error).message}`, { cause: error });
    }
}

import { useId } from "preact/hooks";
import { prettyJson } from "../api/json";
import type { Field } from "./fields";

function optionText(option: unknown): string {
    if (typeof option === "boolean") return option ? "Yes" : "No";
    return typeof option === "string" ? option : JSON.stringify(option);
}

/** A time as the browser's control takes it: what the user's clock shows then. */
function localTime(text: string): string {
    const time = new Date(text);
    if (Number.isNaN(time.getTime())) return "";
    return new Date(time.getTime() - time.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/** One field. The browser holds what is typed, so that a refresh of the view cannot touch it. */
export function Control({ field, name }: { field: Field; name: string }) {
    const { kind, label, schema, options, initial, isRequired } = field;
    const id = useId();
    const about = [schema.description, kind === "json" && "As JSON.", kind === "time" && "In your time zone."]
        .filter((text) => typeof text === "string")
        .join(" ");
    const hint = about && <small id={`${id}-hint`}>{about}</small>;
    if (kind === "choices") {
        return (
            <fieldset>
                <legend>{label}</legend>
                {options.map((option, index) => (
                    <label key={index}>
                        <input
                            type="checkbox"
                            name={name}
                            value={index}
                            defaultChecked={Array.isArray(initial) && initial.includes(option)}
                        />
                        {optionText(option)}
                    </label>
                ))}
                {hint}
            </fieldset>
        );
    }
    const common = { id, name, required: isRequired, "aria-describedby": about ? `${id}-hint` : undefined };
    const bound = (key: string) => (typeof schema[key] === "number" ? schema[key] : undefined);
    const text = typeof initial === "string" ? initial : prettyJson(initial ?? undefined);
    const json = prettyJson(initial);
    return (
        <div>
            <label for={id} class={isRequired ? "required" : undefined}>
                {label}
            </label>
            {kind === "text" && (
                <input
                    {...common}
                    defaultValue={text}
                    minLength={bound("minLength")}
                    maxLength={bound("maxLength")}
                    autoComplete="off"
                />
            )}
            {kind === "number" && (
                <input
                    {...common}
                    type="number"
                    defaultValue={text}
                    min={bound("minimum")}
                    max={bound("maximum")}
                    step={schema.type === "integer" ? 1 : "any"}
                />
            )}
            {kind === "time" && <input {...common} type="datetime-local" step={1} defaultValue={localTime(text)} />}
            {kind === "file" && <input {...common} type="file" />}
            {kind === "choice" && (
                <select {...common}>
                    <option value="" />
                    {options.map((option, index) => (
                        <option key={index} value={index} selected={option === initial}>
                            {optionText(option)}
                        </option>
                    ))}
                </select>
            )}
            {kind === "json" && (
                <textarea
                    {...common}
                    defaultValue={json}
                    rows={Math.min(12, json.split("\n").length + 2)}
                    spellcheck={false}
                />
            )}
            {hint}
        </div>
    );
}

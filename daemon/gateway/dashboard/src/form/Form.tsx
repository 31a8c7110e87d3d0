import type { ComponentChildren as Children } from "preact";
import { useState } from "preact/hooks";
import { Notice } from "../ui/layout";
import { Control } from "./Control";
import { fieldsOf, type Schema } from "./fields";
import { readForm } from "./read";

interface Props {
    schema?: Schema;
    initial?: unknown;
    /** Gets the value, and the `value` of the button that was pressed. What it throws is shown. */
    submit: (value: unknown, button: string) => Promise<unknown>;
    /** The buttons. */
    children: Children;
}

/** A form that is made from a JSON Schema. */
export function Form({ schema, initial, submit, children }: Props) {
    // The controls are made once, so that neither a refresh nor a refusal resets them.
    const [{ fields, controls }] = useState(() => {
        const fields = schema ? fieldsOf(schema, initial) : [];
        return {
            fields,
            controls: fields.map((field, index) => <Control key={index} field={field} name={String(index)} />),
        };
    });
    const [error, setError] = useState("");
    const [isBusy, setBusy] = useState(false);
    const onSubmit = async (event: SubmitEvent) => {
        event.preventDefault();
        if (isBusy) return;
        setBusy(true);
        setError("");
        try {
            const value = readForm(fields, new FormData(event.target as HTMLFormElement));
            await submit(value, event.submitter?.getAttribute("value") ?? "");
        } catch (thrown) {
            setError((thrown as Error).message);
        }
        setBusy(false);
    };
    return (
        <form class="form" aria-busy={isBusy} onSubmit={(event) => void onSubmit(event)}>
            {controls}
            {error && (
                <div role="alert">
                    <Notice tone="bad">{error}</Notice>
                </div>
            )}
            <div class="actions">{children}</div>
        </form>
    );
}

import type { ComponentChildren as Children } from "preact";
import { useState } from "preact/hooks";
import { may, type Right, session } from "../api/session";
import type { Schema } from "../form/fields";
import { refresh } from "../state/refresh";
import { Store, useStore } from "../state/store";
import { sentence } from "./format";

/** What an action did: a sentence, and with it a secret if the node tells one this once. */
export type Outcome = string | { text: string; secret: string };

export interface ActionProps<T> {
    label: string;
    needs: Right;
    look?: "primary" | "danger";
    /** What is asked before the action is done, and the form of its values. */
    ask?: { title: string; text?: Children; schema?: Schema; initial?: unknown };
    run: (value: T) => Promise<Outcome>;
}

/** The action whose dialog is open. It is kept here since its button may vanish meanwhile. */
export const asked = new Store<ActionProps<never> | undefined>(undefined);
export const toast = new Store<{ text: string; isError?: boolean } | undefined>(undefined);

/** Runs an action, tells what it did, and has the views read again. */
export async function perform(run: () => Promise<Outcome>): Promise<Outcome> {
    try {
        const outcome = await run();
        toast.set({ text: typeof outcome === "string" ? outcome : outcome.text });
        return outcome;
    } finally {
        refresh();
    }
}

/** A button that changes something. Callers who lack the right do not see it. */
export function Action<T = undefined>(props: ActionProps<T>) {
    useStore(session);
    const [isBusy, setBusy] = useState(false);
    if (!may(props.needs)) return null;
    const click = () => {
        if (props.ask) asked.set(props);
        if (props.ask || isBusy) return;
        setBusy(true);
        perform(() => props.run(undefined as T))
            .catch((error: unknown) => toast.set({ text: sentence((error as Error).message), isError: true }))
            .finally(() => setBusy(false));
    };
    return (
        <button type="button" class={props.look} aria-disabled={isBusy} onClick={click}>
            {props.label}
        </button>
    );
}

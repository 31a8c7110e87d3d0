import { useState } from "preact/hooks";
import { Form } from "../form/Form";
import { type ActionProps, asked, perform } from "../ui/Action";
import { Modal } from "../ui/Modal";

/** Asks before an action, and stays open with the node's words if that is refused. */
export function ActionDialog({ action: { label, look, ask, run } }: { action: ActionProps<never> }) {
    const [made, setMade] = useState<{ text: string; secret: string }>();
    const close = () => asked.set(undefined);
    const submit = async (value: unknown) => {
        const outcome = await perform(() => run(value as never));
        if (typeof outcome === "string") close();
        else setMade(outcome);
    };
    const title = ask?.title ?? label;
    return (
        <Modal label={title} onClose={close}>
            <h2>{title}</h2>
            {made ? (
                <>
                    <p>{made.text} Copy the secret now: it is not shown again.</p>
                    <pre class="secret">{made.secret}</pre>
                    <div class="actions">
                        <button class="primary" ref={(button) => button?.focus()} onClick={close}>
                            Done
                        </button>
                    </div>
                </>
            ) : (
                <>
                    {ask?.text && <p class="muted">{ask.text}</p>}
                    <Form schema={ask?.schema} initial={ask?.initial} submit={submit}>
                        <button type="button" onClick={close}>
                            Back
                        </button>
                        <button class={look === "danger" ? "primary danger" : "primary"}>{label}</button>
                    </Form>
                </>
            )}
        </Modal>
    );
}

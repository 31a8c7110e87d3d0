import { useEffect } from "preact/hooks";
import { useStore } from "../state/store";
import { toast } from "../ui/Action";
import { Notice } from "../ui/layout";

const SHOWN_MS = 8_000;

/** Tells what the last action did. An error stays until it is dismissed. */
export function Toast() {
    const told = useStore(toast);
    const dismiss = () => toast.set(undefined);
    useEffect(() => {
        const timer = told && !told.isError ? setTimeout(dismiss, SHOWN_MS) : undefined;
        return () => clearTimeout(timer);
    }, [told]);
    return (
        <div class="toast" role="status">
            {told && (
                <Notice
                    tone={told.isError ? "bad" : "good"}
                    actions={told.isError && <button onClick={dismiss}>Dismiss</button>}
                >
                    {told.text}
                </Notice>
            )}
        </div>
    );
}

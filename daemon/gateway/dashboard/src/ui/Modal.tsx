import type { ComponentChildren as Children } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";

/** The browser's own dialog, which holds the focus, closes on Escape and gives the focus back. */
export function Modal({ label, onClose, children }: { label: string; onClose: () => void; children: Children }) {
    const dialog = useRef<HTMLDialogElement>(null);
    useLayoutEffect(() => {
        const element = dialog.current;
        element?.showModal();
        return () => element?.close();
    }, []);
    return (
        <dialog ref={dialog} aria-label={label} onCancel={onClose}>
            {children}
        </dialog>
    );
}

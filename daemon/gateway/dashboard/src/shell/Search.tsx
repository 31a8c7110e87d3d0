import { useEffect, useState } from "preact/hooks";
import { may } from "../api/session";
import { go, href, pathOfId } from "../state/route";
import { useShared } from "../state/shared";
import { Icon } from "../ui/Icon";
import { Empty } from "../ui/layout";
import { Modal } from "../ui/Modal";
import { VIEWS } from "./views";

const FOUND_MAX = 8;

/** Leads to a view, a queue, or the job or workflow with an id. `/` and Ctrl+K open it. */
export function Search() {
    const [isOpen, setOpen] = useState(false);
    useEffect(() => {
        const onKey = (event: KeyboardEvent) => {
            const isTyping = (event.target as Element).matches("input, textarea, select");
            const isCalled = event.ctrlKey || event.metaKey ? event.key === "k" : event.key === "/" && !isTyping;
            if (!isCalled || document.querySelector("dialog")) return;
            event.preventDefault();
            setOpen(true);
        };
        addEventListener("keydown", onKey);
        return () => removeEventListener("keydown", onKey);
    }, []);
    return (
        <>
            <button class="search" aria-label="Go to an id, a queue or a view" onClick={() => setOpen(true)}>
                <Icon name="search" />
                <span>Go to an id, a queue or a view</span>
                <kbd aria-hidden="true">/</kbd>
            </button>
            {isOpen && <Finder close={() => setOpen(false)} />}
        </>
    );
}

function Finder({ close }: { close: () => void }) {
    const queues = useShared().queues.data?.queues ?? [];
    const [text, setText] = useState("");
    const [place, setPlace] = useState(0);
    const wanted = text.trim().toLowerCase();
    const byId = pathOfId(wanted);
    const found = [
        ...(byId ? [{ label: wanted, kind: wanted.startsWith("j") ? "Job" : "Workflow", to: href(byId) }] : []),
        ...VIEWS.filter((view) => may(view.needs)).map(({ name, title }) => ({
            label: title,
            kind: "View",
            to: href([name]),
        })),
        ...queues.map(({ name }) => ({ label: name, kind: "Queue", to: href(["queues", name]) })),
    ]
        .filter(({ label }) => label.toLowerCase().includes(wanted))
        .slice(0, FOUND_MAX);
    const choose = (to: string) => {
        close();
        go(to);
    };
    const onKey = (event: KeyboardEvent) => {
        const [step, chosen] = [{ ArrowDown: 1, ArrowUp: -1 }[event.key], found[place]];
        if (!chosen || !(step ?? event.key === "Enter")) return;
        event.preventDefault();
        if (step) setPlace((place + step + found.length) % found.length);
        else choose(chosen.to);
    };
    return (
        <Modal label="Go to" onClose={close}>
            <input
                role="combobox"
                aria-label="Id, queue or view"
                aria-controls="found"
                aria-expanded={found.length > 0}
                aria-activedescendant={found.length ? `found-${place}` : undefined}
                placeholder="j3-1, w2-1, mail, cluster"
                onKeyDown={onKey}
                onInput={(event) => {
                    setText(event.currentTarget.value);
                    setPlace(0);
                }}
            />
            <ul id="found" role="listbox" aria-label="Matches" hidden={!found.length}>
                {found.map(({ label, kind, to }, index) => (
                    <li
                        key={to}
                        id={`found-${index}`}
                        role="option"
                        aria-selected={index === place}
                        onClick={() => choose(to)}
                    >
                        {label} <span class="muted">{kind}</span>
                    </li>
                ))}
            </ul>
            {!found.length && <Empty>Nothing has that name. Ids look like j3-1 or w2-1.</Empty>}
            <div class="actions">
                <button onClick={close}>Close</button>
            </div>
        </Modal>
    );
}

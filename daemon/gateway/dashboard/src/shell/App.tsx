import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { isSilent } from "../api/http";
import { lock, may, session } from "../api/session";
import { isStreaming, keepFresh } from "../state/refresh";
import { route } from "../state/route";
import { SharedContext, useShared, useSharedReads } from "../state/shared";
import { useStore } from "../state/store";
import { asked } from "../ui/Action";
import { dateTime } from "../ui/format";
import { Icon } from "../ui/Icon";
import { Notice, Page } from "../ui/layout";
import { ActionDialog } from "./ActionDialog";
import { Login } from "./Login";
import { Navigation } from "./Navigation";
import { Search } from "./Search";
import { ThemeButton } from "./Theme";
import { Toast } from "./Toast";
import { VIEWS } from "./views";

/** The frame around all views. */
export function App() {
    const { phase } = useStore(session);
    const place = useStore(route).path.join("/");
    const [action, silent] = [useStore(asked), useStore(isSilent)];
    const [isMenuOpen, setMenuOpen] = useState(false);
    const main = useRef<HTMLElement>(null);
    const isOpen = phase === "open";
    const shared = useSharedReads(isOpen);
    useEffect(() => {
        const stop = new AbortController();
        if (isOpen) keepFresh(stop.signal);
        return () => stop.abort();
    }, [isOpen]);
    // As with a page that is loaded, the keyboard and screen readers go on at the top of a new view.
    useLayoutEffect(() => {
        asked.set(undefined);
        if (isOpen) main.current?.focus({ preventScroll: true });
        scrollTo(0, 0);
    }, [place, isOpen]);
    return (
        <SharedContext.Provider value={shared}>
            <header>
                {isOpen && (
                    <button
                        class="plain menu"
                        aria-label="Menu"
                        aria-controls="views"
                        aria-expanded={isMenuOpen}
                        onClick={() => setMenuOpen(!isMenuOpen)}
                    >
                        <Icon name="menu" />
                    </button>
                )}
                <a class="brand" href="#/">
                    <span class="flag" />
                    Bravo <span class="muted">{shared.cluster.data?.name}</span>
                </a>
                {isOpen && <Search />}
                {isOpen && <Freshness />}
                <ThemeButton />
            </header>
            {isOpen && <Navigation isOpen={isMenuOpen} onLeave={() => setMenuOpen(false)} />}
            <main ref={main} tabIndex={-1}>
                <div role="alert">
                    {silent && <Notice tone="bad">This node does not answer. What is shown is older.</Notice>}
                </div>
                {phase === "locked" && <Login />}
                {isOpen && <View key={place} />}
            </main>
            {isOpen && action && <ActionDialog action={action} />}
            <Toast />
        </SharedContext.Provider>
    );
}

function View() {
    const [name = "overview", id] = useStore(route).path;
    const view = VIEWS.find((view) => view.name === name);
    if (!view) return <Page title="No such view" about="The address names nothing that the dashboard shows." />;
    if (id !== undefined && view.One) return <view.One id={id} />;
    if (may(view.needs)) return <view.All />;
    return (
        <Page title={view.title}>
            <Notice tone="warn" actions={<button onClick={() => lock()}>Use another key</button>}>
                This key may not see that.
            </Notice>
        </Page>
    );
}

function Freshness() {
    const asOf = useShared().queues.data?.as_of;
    const [streaming, silent] = [useStore(isStreaming), useStore(isSilent)];
    const [tone, word] = silent ? ["bad", "Offline"] : streaming ? ["good", "Live"] : ["busy", "Polling"];
    return (
        <p class={`freshness ${tone}`}>
            {word}{" "}
            {asOf && (
                <time class="muted" dateTime={asOf} title={dateTime(asOf)}>
                    as of {new Date(asOf).toLocaleTimeString()}
                </time>
            )}
        </p>
    );
}

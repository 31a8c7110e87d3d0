import { Fragment } from "preact";
import { apiKey, lock, may } from "../api/session";
import { href, route } from "../state/route";
import { useShared } from "../state/shared";
import { Icon } from "../ui/Icon";
import { VIEWS } from "./views";

export function Navigation({ isOpen, onLeave }: { isOpen: boolean; onLeave: () => void }) {
    const questions = useShared().questions.data;
    const present = route.value.path[0] ?? "overview";
    return (
        <nav id="views" class={isOpen ? "open" : undefined} aria-label="Views" onClick={onLeave}>
            {VIEWS.filter((view) => may(view.needs)).map(({ name, title, group }) => (
                <Fragment key={name}>
                    {group && <p>{group}</p>}
                    <a href={href([name])} aria-current={name === present ? "page" : undefined}>
                        <Icon name={name} />
                        {title}
                        {name === "inbox" && !!questions?.questions.length && (
                            <span class="count">
                                {questions.questions.length}
                                {questions.next_cursor && "+"}
                            </span>
                        )}
                    </a>
                </Fragment>
            ))}
            <button onClick={() => lock()}>{apiKey() ? "Sign out" : "Use a key"}</button>
        </nav>
    );
}

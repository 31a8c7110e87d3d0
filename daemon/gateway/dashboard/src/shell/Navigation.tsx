import { Fragment } from "preact";
import { apiKey, lock, may, session } from "../api/session";
import { href, route } from "../state/route";
import { useShared } from "../state/shared";
import { Icon } from "../ui/Icon";
import { VIEWS } from "./views";

export function Navigation({ isOpen, onLeave }: { isOpen: boolean; onLeave: () => void }) {
    const { questions, approvals } = useShared();
    const asked = (questions.data?.questions.length ?? 0) + (approvals.data?.approvals.length ?? 0);
    const { caller } = session.value;
    const present = route.value.path[0] ?? "overview";
    return (
        <nav id="views" class={isOpen ? "open" : undefined} aria-label="Views" onClick={onLeave}>
            {VIEWS.filter((view) => may(view.needs)).map(({ name, title, group }) => (
                <Fragment key={name}>
                    {group && <p>{group}</p>}
                    <a href={href([name])} aria-current={name === present ? "page" : undefined}>
                        <Icon name={name} />
                        {title}
                        {name === "inbox" && asked > 0 && (
                            <span class="count">
                                {asked}
                                {(questions.data?.next_cursor ?? approvals.data?.next_cursor) && "+"}
                            </span>
                        )}
                    </a>
                </Fragment>
            ))}
            {caller && (
                <p class="caller">
                    {caller.roles.join(", ")} in {caller.project_id ?? "all projects"}
                </p>
            )}
            <button onClick={() => lock()}>{apiKey() ? "Sign out" : "Use a key"}</button>
        </nav>
    );
}

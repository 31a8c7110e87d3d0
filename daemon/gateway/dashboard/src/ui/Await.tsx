import type { ComponentChildren as Children } from "preact";
import { ApiError, isSilent } from "../api/http";
import { lock } from "../api/session";
import type { Loaded } from "../state/load";
import { sentence } from "./format";
import { Notice, Page } from "./layout";

interface Props<T> {
    of: Loaded<T>;
    children: (data: T) => Children;
}

/** Shows what was loaded. An older answer stays in sight below the reason why there is no newer one. */
export function Await<T>({ of: { data, error }, children }: Props<T>) {
    const isDenied = error instanceof ApiError && error.status === 403;
    // The frame says once for all that the node is silent.
    const isTold = data !== undefined && isSilent.value;
    return (
        <>
            {error && !isTold && (
                <Notice tone="bad" actions={isDenied && <button onClick={() => lock()}>Use another key</button>}>
                    {isDenied ? `This key may not see that. ${error.message}` : sentence(error.message)}
                    {data !== undefined && " What is shown is older."}
                </Notice>
            )}
            {data !== undefined
                ? children(data)
                : !error && (
                      <p class="empty" aria-busy="true">
                          Loading…
                      </p>
                  )}
        </>
    );
}

/** The same for a view of one thing, which needs a heading before that thing is there. */
export function AwaitPage<T>({ title, parent, ...props }: Props<T> & { title: string; parent: string }) {
    const content = <Await {...props} />;
    return props.of.data === undefined ? (
        <Page title={title} parent={parent}>
            {content}
        </Page>
    ) : (
        content
    );
}

import { identify } from "../api/identify";
import { keepKey, session } from "../api/session";
import { Notice, Page } from "../ui/layout";

export function Login() {
    const submit = (event: SubmitEvent) => {
        event.preventDefault();
        keepKey((new FormData(event.target as HTMLFormElement).get("key") as string).trim());
        void identify();
    };
    return (
        <Page title="Sign in" about="The key is kept until this tab is closed, and is sent to this node alone.">
            <form class="card form login" onSubmit={submit}>
                {session.value.wasKeyRefused && <Notice tone="bad">That key is wrong, expired or revoked.</Notice>}
                <label>
                    API key
                    <input name="key" type="password" autoComplete="off" required pattern="\s*[!-~]+\s*" autoFocus />
                </label>
                <button class="primary">Sign in</button>
            </form>
        </Page>
    );
}

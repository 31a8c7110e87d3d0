/** An artifact's bytes. They are shown as text or saved, and never opened as a page of this origin. */
import { useEffect } from "preact/hooks";
import { API, request } from "../../api/http";
import type { ArtifactSummary } from "../../api/schema";
import { apiKey } from "../../api/session";
import { useLoad } from "../../state/load";
import { hrefWith, route } from "../../state/route";
import { toast } from "../../ui/Action";
import { Await } from "../../ui/Await";
import { bytes } from "../../ui/format";
import { Card, Empty } from "../../ui/layout";

const SHOWN_BYTES_MAX = 65_536;

interface Props {
    project: string;
    artifact: ArtifactSummary;
}

export function addressOf(project: string, name: string): string {
    const parts = [project, ...name.split("/")];
    // The browser would resolve these, and so call something else.
    if (parts.some((part) => part === "." || part === "..")) throw new Error("A path has neither . nor .. as a part.");
    return `/artifacts/${parts.map(encodeURIComponent).join("/")}`;
}

/** Reads no further than is shown. `Range` would not do, since content that is stored compressed ignores it. */
async function beginning(address: string): Promise<string> {
    const reader = (await request(address)).body?.pipeThrough(new TextDecoderStream()).getReader();
    let text = "";
    for (let read = await reader?.read(); read && !read.done; read = await reader?.read()) {
        text += read.value;
        if (text.length >= SHOWN_BYTES_MAX) await reader?.cancel();
    }
    return text.slice(0, SHOWN_BYTES_MAX);
}

export function Content({ project, artifact: { path, etag, size } }: Props) {
    const loaded = useLoad(etag, async () => await beginning(addressOf(project, path)), Infinity);
    useEffect(() => scrollTo(0, 0), []);
    const close = (
        <a class="button" href={hrefWith({ cursor: route.value.query.cursor, file: undefined })}>
            Close
        </a>
    );
    return (
        <Card title={path} note={size > SHOWN_BYTES_MAX && `The beginning of ${bytes(size)}.`} actions={close}>
            <Await of={loaded}>
                {(text) => (text.includes("\0") ? <Empty>This is not text.</Empty> : <pre tabIndex={0}>{text}</pre>)}
            </Await>
        </Card>
    );
}

export function Download({ project, artifact: { path } }: Props) {
    const save = async () => {
        const [address, link] = [addressOf(project, path), document.createElement("a")];
        link.download = path.split("/").at(-1) ?? path;
        // A link cannot carry a key, so with one the file passes through the page.
        const blob = apiKey() ? await (await request(address)).blob() : undefined;
        link.href = blob ? URL.createObjectURL(blob.slice(0, blob.size, "application/octet-stream")) : API + address;
        link.click();
        if (blob) setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
    };
    const click = () =>
        void save().catch((error: unknown) => toast.set({ text: (error as Error).message, isError: true }));
    return <button onClick={click}>Download</button>;
}

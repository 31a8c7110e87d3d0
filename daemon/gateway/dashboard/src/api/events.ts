import { request } from "./http";

export interface ServerEvent {
    id?: string;
    /** Absent where the node only tells its place. */
    name?: string;
    data: string;
}

/** The server-sent events at an address. `EventSource` will not do, since it cannot send a key in a header. */
export async function* followEvents(address: string, signal: AbortSignal, after?: string): AsyncGenerator<ServerEvent> {
    const answer = await request(address, { signal, headers: after ? { "last-event-id": after } : {} });
    if (!answer.body) return;
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
        const blocks = (rest + read.value).split("\n\n");
        rest = blocks.pop() ?? "";
        yield* blocks.map(parse);
    }
}

function parse(block: string): ServerEvent {
    const lines = block.split("\n");
    const field = (name: string) =>
        lines
            .filter((line) => line.startsWith(`${name}:`))
            .map((line) => line.slice(name.length + 1).replace(/^ /, ""));
    return { id: field("id")[0], name: field("event")[0], data: field("data").join("\n") };
}

/** Every view is an address behind the `#`: `#/queues/mail?state=dead`. */
import { Store } from "./store";

export type Query = Record<string, string | number | null | undefined>;

export interface Route {
    path: string[];
    query: Record<string, string | undefined>;
}

/** `?a=1&b=2` of the entries that have a value. */
export function search(query: Query): string {
    const given = Object.entries(query).filter(([, value]) => value != null && value !== "");
    return given.length ? `?${String(new URLSearchParams(given.map(([name, value]) => [name, String(value)])))}` : "";
}

export function href(path: string[], query: Query = {}): string {
    return `#/${path.map(encodeURIComponent).join("/")}${search(query)}`;
}

/** The present view with other parameters. It starts at its first page unless a cursor is among them. */
export function hrefWith(query: Query): string {
    return href(route.value.path, { ...route.value.query, cursor: undefined, ...query });
}

/** The view that shows the job or workflow with this id, if it is one. */
export function pathOfId(id: string): string[] | undefined {
    if (!/^[jw]\d+-\d+$/.test(id)) return undefined;
    return [id.startsWith("j") ? "jobs" : "workflows", id];
}

export function go(address: string): void {
    location.hash = address;
}

function decoded(part: string): string {
    try {
        return decodeURIComponent(part);
    } catch {
        return part;
    }
}

function read(): Route {
    const [path = "", ...rest] = location.hash.slice(1).split("?");
    return {
        path: pathOfId(path) ?? path.split("/").filter(Boolean).map(decoded),
        query: Object.fromEntries(new URLSearchParams(rest.join("?"))),
    };
}

export const route = new Store(read());
addEventListener("hashchange", () => route.set(read()));

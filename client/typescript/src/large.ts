/** Values that a job, a signal or a workflow has no room for. They are artifacts, and it has their names. */

import { isUtf8 } from "node:buffer";
import { randomUUID } from "node:crypto";

import type { Artifact, Cluster } from "./cluster.js";
import { jsonOf } from "./json.js";

/** The most that a payload or a result itself may have. */
const BYTES_MAX = 1 << 20;
const SIGNAL_BYTES_MAX = 256 << 10;
/** Members of one object that become artifacts of their own. Those that stay leave room for the names of the others. */
const MEMBERS = { max: 100, stayingBytesMax: BYTES_MAX / 2 };
/** Programs hand on JSON of strangers, so a name counts only for what libraries keep. */
const FOLDERS = ["arguments/", "runs/"];
const NAME = "$artifact";

/** What a name says. Programs in other languages keep plain bytes too. */
type Named = Artifact & { bytes?: boolean };
type Members = Record<string, unknown>;

/** What a job gets in place of JSON that is too large. */
export async function named(
    cluster: Cluster,
    project: string,
    path: string,
    json: string,
): Promise<object | undefined> {
    return isLarge(json, BYTES_MAX) ? { [NAME]: await cluster.store(project, path, json) } : undefined;
}

/** A value as a workflow gets it. Of a large object only the largest members go, so that expressions read the others. */
export async function forWorkflow(
    cluster: Cluster,
    project: () => string | Promise<string>,
    folder: string,
    value: unknown,
): Promise<unknown> {
    const json = jsonOf(value);
    if (!isLarge(json, BYTES_MAX)) return value;
    const [home, object] = [await project(), (json.startsWith("{") ? JSON.parse(json) : {}) as Members];
    const members = Object.entries(object).map(([name, member]) => {
        const text = jsonOf(member);
        return { name, text, bytes: Buffer.byteLength(text) };
    });
    let left = Buffer.byteLength(json);
    const largest = [];
    for (const member of members.sort((a, b) => b.bytes - a.bytes).slice(0, MEMBERS.max)) {
        if (left <= MEMBERS.stayingBytesMax) break;
        left -= member.bytes;
        largest.push(member);
    }
    if (left > MEMBERS.stayingBytesMax) return await named(cluster, home, `${folder}/all`, json);
    for (const [at, { name, text }] of largest.entries()) {
        object[name] = { [NAME]: await cluster.store(home, `${folder}/${at}`, text) };
    }
    return object;
}

/** A value as a run gets it by a signal. */
export async function forSignal(cluster: Cluster, run: string, value: unknown): Promise<unknown> {
    const json = jsonOf(value);
    if (!isLarge(json, SIGNAL_BYTES_MAX)) return value;
    return { [NAME]: await cluster.store(await cluster.project(run), `runs/${run}/signals/${randomUUID()}`, json) };
}

/** What a signal stands for, if it is a name. Strangers answer questions, so only one of this run counts. */
export function signalOf(run: string, value: unknown): Artifact | undefined {
    const name = nameOf(value);
    return name?.bytes !== true && name?.path.startsWith(`runs/${run}/signals/`) === true ? name : undefined;
}

/** The payload or result itself, also where a job has a name. In a workflow, names may also be within it. */
export async function whole(cluster: Cluster, project: string, value: unknown, isInWorkflow = false): Promise<unknown> {
    const name = nameOf(value);
    if (name?.bytes === true) return await cluster.load(project, name);
    return name !== undefined || isInWorkflow ? await wholeJson(cluster, project, value) : value;
}

/** The same for JSON of a workflow, which is changed in place. Bytes are text there, or null, as small ones are. */
export async function wholeJson(cluster: Cluster, project: string, value: unknown): Promise<unknown> {
    const read = async (name: Named): Promise<unknown> => {
        const content = await cluster.load(project, name);
        if (name.bytes !== true) return JSON.parse(content.toString()) as unknown;
        return isUtf8(content) ? content.toString() : null;
    };
    const name = nameOf(value);
    if (name !== undefined) return await read(name);
    for (const [outer, place, inner] of [...namesWithin(value)]) outer[place] = await read(inner);
    return value;
}

/** Each with the list or object that has it, and its place there. */
function* namesWithin(outer: unknown): Generator<[Members, string, Named]> {
    if (typeof outer !== "object" || outer === null) return;
    for (const [place, value] of Object.entries(outer as Members)) {
        const name = nameOf(value);
        if (name === undefined) yield* namesWithin(value);
        else yield [outer as Members, place, name];
    }
}

function isLarge(json: string, bytesMax: number): boolean {
    return json.length > bytesMax / 3 && Buffer.byteLength(json) > bytesMax;
}

function nameOf(value: unknown): Named | undefined {
    if (typeof value !== "object" || value === null || !(NAME in value)) return undefined;
    const named = value[NAME] as Partial<Named> | null;
    if (typeof named?.path !== "string" || typeof named.version !== "number") return undefined;
    const isAlone = Object.keys(value).length === 1 && Object.keys(named).length === ("bytes" in named ? 3 : 2);
    return isAlone && isOfLibrary(named.path) ? (named as Named) : undefined;
}

/** In a URL, `..` would lead out of the folder, and out of the project. */
function isOfLibrary(path: string): boolean {
    const isPlain = path.split("/").every((part) => !["", ".", ".."].includes(part));
    return isPlain && FOLDERS.some((folder) => path.startsWith(folder));
}

/** Finds the App of a file. */

import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";

import type { App } from "../app.js";

/** What is wrong with the file, in a sentence that needs no stack. */
export class Refusal extends Error {}

/** The one App that the file exports, under whatever name. */
export async function load(file: string): Promise<App> {
    if (!existsSync(file)) throw new Refusal(`there is no file ${file}`);
    if (/\.[cm]?tsx?$/.test(file)) await preferTsx(file);
    const exported = (await import(pathToFileURL(file).href)) as { default?: object | null };
    // The exports of a CommonJS module are its default.
    const values: unknown[] = [...Object.values(exported), ...Object.values<unknown>({ ...exported.default })];
    const [app, ...others] = new Set(values.filter(isApp));
    if (app === undefined) throw new Refusal(`${file} exports no App, as "export const app = new App()" does`);
    if (others.length > 0) throw new Refusal(`${file} exports ${others.length + 1} Apps, and one is needed`);
    return app;
}

/** The project's tsx goes first, since it knows all of the language, and Node only what it can strip. */
async function preferTsx(file: string): Promise<void> {
    const tsx = installed("tsx", file) ?? installed("tsx", import.meta.url);
    if (tsx !== undefined) await import(pathToFileURL(tsx).href);
}

function installed(name: string, beside: string): string | undefined {
    try {
        return createRequire(beside).resolve(name);
    } catch {
        return undefined;
    }
}

/** The file may have another copy of this library, and so another class. */
function isApp(value: unknown): value is App {
    const { task, work, questions } = (value ?? {}) as Partial<Record<keyof App, unknown>>;
    return [task, work, questions].every((method) => typeof method === "function");
}

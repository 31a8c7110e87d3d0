/** Runs this command in a process of its own, and again whenever a file changes: modules cannot be unloaded. */

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const LOOK_MS = 500;
/** How long a worker may take to give its runs back. One that computes without end is killed then. */
const STOP_MS = 10_000;

/** Returns after SIGTERM or SIGINT. A worker that ends by itself, as with a broken file, waits for the next change. */
export async function reload(folder: string, environment: Record<string, string>): Promise<void> {
    const stop = new AbortController();
    const stopped = (): void => {
        process.off("SIGTERM", stopped).off("SIGINT", stopped);
        stop.abort();
    };
    process.on("SIGTERM", stopped).on("SIGINT", stopped);
    const [, script = "", ...args] = process.argv;
    for (;;) {
        const before = await versions(folder);
        const worker = fork(script, args, { env: { ...process.env, ...environment } });
        while (!stop.signal.aborted && (await versions(folder)) === before) await sleep(LOOK_MS);
        await end(worker);
        if (stop.signal.aborted) return;
        console.error("bravo-queue: a file has changed");
    }
}

/** Closes its channel. A signal could be its second, since a terminal sends SIGINT to both processes. */
async function end(worker: ChildProcess): Promise<void> {
    if (worker.exitCode !== null || worker.signalCode !== null) return;
    const exit = once(worker, "exit");
    const late = setTimeout(() => worker.kill("SIGKILL"), STOP_MS);
    if (worker.connected) worker.disconnect();
    await exit;
    clearTimeout(late);
}

/** When each file of code was changed, but for those of hidden folders and installed packages. */
async function versions(folder: string): Promise<string> {
    // Editors remove and rename files while they save.
    const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
    const own = entries.filter(({ name }) => !name.startsWith(".") && name !== "node_modules");
    const found = own.map(async (entry) => {
        const path = join(folder, entry.name);
        if (entry.isDirectory()) return await versions(path);
        const file = /\.[cm]?[jt]sx?$/.test(entry.name) ? await stat(path).catch(() => undefined) : undefined;
        return file === undefined ? "" : `${path} ${file.mtimeMs} ${file.size}\n`;
    });
    return (await Promise.all(found)).join("");
}

#!/usr/bin/env node
/** Works on the tasks of a file: `npx bravo-queue app.js`. */

import { dirname, resolve } from "node:path";
import { parseArgs } from "node:util";

import { BravoError } from "../errors.js";
import { load, Refusal } from "./load.js";
import { reload } from "./reload.js";

const USAGE = `usage: bravo-queue FILE [--reload] [--queue NAME] [--concurrency N]

Works on the tasks of the App that a file exports.

  --reload          start anew when a JavaScript or TypeScript file beside it changes
  --queue NAME      only this queue; may be repeated
  --concurrency N   runs at once (10)`;

/** Set in the process that `--reload` starts. */
const RELOADED = "BRAVO_QUEUE_RELOADED";
const LOOK_MS = 500;

interface Options {
    file: string;
    reload: boolean;
    queues: string[] | undefined;
    concurrency: number;
}

function options(): Options {
    try {
        const { values, positionals } = parseArgs({
            allowPositionals: true,
            options: {
                reload: { type: "boolean", default: false },
                queue: { type: "string", multiple: true },
                concurrency: { type: "string", default: "10" },
                help: { type: "boolean", short: "h" },
            },
        });
        if (values.help === true) {
            console.log(USAGE);
            process.exit(0);
        }
        const [file, ...others] = positionals;
        if (file === undefined || others.length > 0) throw new Error("one file is needed");
        const concurrency = Number(values.concurrency);
        if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > 1_000) {
            throw new Error("--concurrency is a whole number from 1 to 1,000");
        }
        return { file: resolve(file), reload: values.reload, queues: values.queue, concurrency };
    } catch (error) {
        console.error(`bravo-queue: ${(error as Error).message}\n${USAGE}`);
        process.exit(2);
    }
}

/** A worker that is reloaded stops when its channel closes, so it does not outlive the process that started it. */
async function work({ file, queues, concurrency }: Options, isReloaded: boolean): Promise<void> {
    const stop = new AbortController();
    const leave = (): never => process.exit(0);
    if (isReloaded) process.once("disconnect", leave);
    if (isReloaded && !process.connected) leave();
    const app = await load(file);
    if (isReloaded) process.off("disconnect", leave).once("disconnect", stop.abort.bind(stop));
    console.error(`bravo-queue: works on the tasks of ${file}`);
    await app.work({ ...(queues && { queues }), concurrency, grace: isReloaded ? "1s" : "30s", signal: stop.signal });
}

/** npx hands SIGTERM to a shell, which ends without handing it on. So the end of that shell counts as the signal. */
function endWithShell(): void {
    const shell = process.ppid;
    setInterval(() => {
        // An event is no second signal for a worker that is stopping already. One that is not up yet hears it later.
        if (process.ppid !== shell) process.emit("SIGTERM", "SIGTERM");
    }, LOOK_MS).unref();
}

const asked = options();
const isReloaded = process.env[RELOADED] !== undefined && process.send !== undefined;
if (process.env.npm_command === "exec" && !isReloaded) endWithShell();
try {
    if (asked.reload && !isReloaded) await reload(dirname(asked.file), { [RELOADED]: "1" });
    else await work(asked, isReloaded);
    // The file may have opened connections, which would keep the process alive.
    process.exit(0);
} catch (error) {
    // Only Node's own report of a syntax error says where it is.
    if (!(error instanceof Refusal || error instanceof BravoError)) throw error;
    console.error(`bravo-queue: ${error.message}`);
    process.exit(1);
}

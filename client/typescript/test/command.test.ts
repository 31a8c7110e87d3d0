/** The command `bravo-queue`, as a process. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, test } from "node:test";

import { App } from "../src/index.js";
import { dev, ended, folder, program } from "./cluster.js";

const node = await dev();
process.env.BRAVO_SERVER = node.url;
const greet = new App().task("greet", (name: string) => name);

after(() => ended(node.process, "SIGKILL"));

const IMPORT = `import { App } from ${JSON.stringify(new URL("../src/index.js", import.meta.url))};`;

/** A file whose task greets with this word. Its timer stands for a connection that is never closed. */
function greeter(word: string): string {
    return `${IMPORT}
        export const app = new App();
        export default app;
        app.task("greet", (name) => "${word} " + name);
        app.task("other", () => null);
        setInterval(() => {}, 1000);`;
}

/** Makes a folder with these files, and gives the path of the first. */
function files(texts: Record<string, string>): string {
    const root = folder();
    for (const [name, text] of Object.entries(texts)) {
        mkdirSync(dirname(join(root, name)), { recursive: true });
        writeFileSync(join(root, name), text);
    }
    return join(root, Object.keys(texts)[0] ?? "");
}

function command(...args: string[]): ReturnType<typeof program> {
    return program("../src/command/main.js", ...args);
}

test("the command works on the tasks of a file until it is told to stop", async () => {
    const { child } = command(files({ "app.mjs": greeter("hello") }), "--queue", "greet", "--concurrency=1");
    assert.equal(await greet.run("ann"), "hello ann");
    await ended(child, "SIGTERM");
    assert.equal(child.exitCode, 0);
});

test("it starts anew when a file changes, and survives one that is broken", async () => {
    const file = files({ "app.mjs": greeter("hello") });
    const { child, said } = command("--reload", file);
    assert.equal(await greet.run("ann"), "hello ann");
    writeFileSync(file, "this is no JavaScript");
    await said("SyntaxError");
    writeFileSync(file, greeter("good day"));
    assert.equal(await greet.run("ann"), "good day ann");
    await ended(child, "SIGTERM");
    assert.equal(child.exitCode, 0);
});

test("a worker that is reloaded does not outlive the command", async () => {
    const { child, said } = command("--reload", files({ "app.mjs": greeter("hello") }));
    await said("works on the tasks");
    // Its output is closed when both processes have ended.
    const closed = once(child, "close");
    child.kill("SIGKILL");
    await closed;
});

test("the command ends with the shell that npx started it in", async () => {
    const main = join(import.meta.dirname, "../src/command/main.js");
    const args = ["-c", '"$@"; true', "sh", process.execPath, main, files({ "app.mjs": greeter("hello") })];
    const shell = spawn("sh", args, { env: { ...process.env, npm_command: "exec" } });
    const closed = once(shell, "close");
    shell.stderr.resume();
    shell.stdout.resume();
    assert.equal(await greet.run("ann"), "hello ann");
    shell.kill("SIGTERM");
    await closed;
});

test("a TypeScript file is loaded by Node itself", async () => {
    const { child } = command(files({ "app.mts": `${greeter("stripped")} export type Name = string;` }));
    assert.equal(await greet.run("ann"), "stripped ann");
    await ended(child, "SIGTERM");
});

test("a TypeScript file is loaded by the tsx of its project, if that has one", async () => {
    const file = files({
        "app.mts": greeter("stripped"),
        "node_modules/tsx/package.json": '{"type": "module", "exports": "./index.js"}',
        "node_modules/tsx/index.js": `import { registerHooks } from "node:module";
            const compiled = { format: "module", source: ${JSON.stringify(greeter("typed"))}, shortCircuit: true };
            registerHooks({ load: (url, context, next) => (url.endsWith("ts") ? compiled : next(url, context)) });`,
    });
    const { child } = command(file);
    assert.equal(await greet.run("ann"), "typed ann");
    await ended(child, "SIGTERM");
});

test("what the command cannot work on is refused in words", async () => {
    const refusals: [string[], string][] = [
        [[], "one file is needed"],
        [["app.js", "--concurrency", "many"], "--concurrency is a whole number"],
        [["no-such-file.js"], "there is no file"],
        [[files({ "app.mjs": "" })], "exports no App"],
        [[files({ "app.mjs": `${IMPORT} export const a = new App(), b = new App();` })], "exports 2 Apps"],
    ];
    for (const [args, words] of refusals) {
        const { child, said } = command(...args);
        await Promise.all([said(words), once(child, "exit")]);
        assert.notEqual(child.exitCode, 0);
    }
});

/** An application: where its cluster is, and the tasks that it has. */

import { readFileSync } from "node:fs";

import { Api } from "./api.js";
import type { Cluster } from "./cluster.js";
import { type Definition, define, type TaskOptions } from "./definition.js";
import { type Duration, milliseconds } from "./duration.js";
import { HttpCluster } from "./http/cluster.js";
import { Run } from "./run.js";
import type { InputOf, OutputOf, Schema } from "./schema.js";
import { type Task, task } from "./task.js";
import { testing } from "./testing/context.js";
import { type Functions, test, type TestOptions } from "./testing/test.js";
import { work } from "./worker/worker.js";
import { type Results, Workflow } from "./workflow.js";

/** Where the cluster is, and who calls. */
export interface AppOptions {
    /**
     * The addresses of nodes, in a list or with commas between; if one is lost, the next one is asked. `BRAVO_SERVER`
     * if absent, else http://127.0.0.1:7700.
     */
    servers?: string | readonly string[];
    /** What the App starts belongs to this project; if absent, to that of the key, or `default`. */
    project?: string;
    /** The API key. `BRAVO_API_KEY` if absent, or what the file `BRAVO_API_KEY_FILE` has. */
    apiKey?: string;
}

/** How a worker works. */
export interface WorkOptions {
    /** The queues whose runs it does; those of all tasks if absent. */
    queues?: readonly string[];
    /** How many runs it does at once; 10 if absent. */
    concurrency?: number;
    /** How long it takes until another worker gets the runs of one that died; 30 s if absent. */
    lease?: Duration;
    /** How long runs may go on once the worker is to stop, before others get them; 30 s if absent. */
    grace?: Duration;
    /** What the worker is, for runs with `requirements`. */
    labels?: Record<string, string>;
    /** Stops the worker, as SIGTERM and SIGINT do. */
    signal?: AbortSignal;
}

/** A question that nobody has answered yet. `run.answer(name, value)` does. */
export interface OpenQuestion {
    run: Run<unknown>;
    name: string;
    title: string;
    /** What the answer is about. */
    data: unknown;
    /** What the answer has to be, as JSON Schema. */
    schema: unknown;
}

/** The tasks of a program, and the cluster that keeps their runs. */
export class App {
    readonly #http: HttpCluster;
    readonly #project: string | undefined;
    readonly #tasks = new Map<string, Definition>();

    constructor(options: AppOptions = {}) {
        this.#project = options.project;
        const server = options.servers ?? process.env.BRAVO_SERVER ?? "http://127.0.0.1:7700";
        const servers = (typeof server === "string" ? server.split(",") : server).map(address);
        if (servers.length === 0) throw new TypeError("an App needs the address of a server");
        this.#http = new HttpCluster(new Api({ servers, key: options.apiKey ?? keyOfEnvironment() }));
    }

    /**
     * Makes a task of a function. Calling the task is calling the function; `start` and `run` have a worker do it.
     * The name is how workers find the function, so it stays when the function is renamed.
     */
    task<S extends Schema, R>(
        name: string,
        fn: (input: OutputOf<S>) => R,
        options: TaskOptions & { input: S },
    ): Task<[input: InputOf<S>], R>;
    task<A extends unknown[], R>(name: string, fn: (...args: A) => R, options?: TaskOptions): Task<A, R>;
    task(name: string, fn: (...args: never[]) => unknown, options: TaskOptions & { input?: Schema } = {}): unknown {
        if (this.#tasks.has(name)) throw new TypeError(`there is a task "${name}" already`);
        const definition = define(name, fn, options, options.input);
        this.#tasks.set(name, definition);
        const attempts = options.retries === undefined ? undefined : options.retries + 1;
        return task(() => this.#cluster, definition, { max_attempts: attempts, project_id: this.#project });
    }

    /** The workflow of the template with this name, or one of these `tasks`: `await app.workflow("a").run({…})`. */
    workflow<R = Results>(name: string, { tasks }: { tasks?: readonly object[] } = {}): Workflow<R> {
        const plan = tasks === undefined ? { template: name } : { tasks };
        return new Workflow(() => this.#cluster, { name, project_id: this.#project, ...plan });
    }

    /** A run by its id, to watch, answer or cancel it from anywhere. */
    handle(id: string): Run<unknown> {
        return new Run(this.#cluster, id);
    }

    /** What runs ask people at the moment: up to 1,000 questions, each project's oldest first, of one or of all. */
    async questions(options: { project?: string } = {}): Promise<OpenQuestion[]> {
        const asked = await this.#cluster.questions(options.project);
        return asked.map(({ job_id, name, title, data, schema }) => {
            return { run: this.handle(job_id), name, title: title ?? "", data, schema };
        });
    }

    /**
     * Runs a test without a server: runs that it starts are done in this process, and time skips to the next thing that
     * is due while the test waits. The functions replace those of the tasks with these names.
     */
    async test<T>(functions: Functions, body: () => Promise<T>, options: TestOptions = {}): Promise<T> {
        return await test(this, this.#tasks, functions, body, options);
    }

    get #cluster(): Cluster {
        const store = testing.getStore();
        return store?.app === this ? store.cluster : this.#http;
    }

    /**
     * Does runs of this App's tasks until the process gets SIGTERM or SIGINT: then it takes no more, and ends those
     * that it has. A second signal ends the process at once.
     */
    async work(options: WorkOptions = {}): Promise<void> {
        const { queues, concurrency = 10, lease = "30s", grace = "30s", labels, signal } = options;
        const tasks = [...this.#tasks.values()].filter(({ queue }) => queues?.includes(queue) ?? true);
        const idle = queues?.find((name) => !tasks.some(({ queue }) => queue === name));
        if (idle !== undefined) throw new TypeError(`no task has the queue "${idle}"`);
        if (tasks.length === 0) throw new TypeError("there are no tasks to work on");
        if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > 1_000) {
            throw new RangeError("concurrency is a whole number from 1 to 1,000");
        }
        const stop = new AbortController();
        const stopped = (): void => {
            process.off("SIGTERM", stopped).off("SIGINT", stopped);
            stop.abort();
        };
        process.on("SIGTERM", stopped).on("SIGINT", stopped);
        try {
            const signals = signal === undefined ? [stop.signal] : [stop.signal, signal];
            const times = { leaseMs: milliseconds(lease), graceMs: milliseconds(grace) };
            await work(this.#http, { tasks, concurrency, labels, ...times, stop: AbortSignal.any(signals) });
        } finally {
            process.off("SIGTERM", stopped).off("SIGINT", stopped);
        }
    }
}

function address(server: string): string {
    const trimmed = server.trim().replace(/\/+$/, "");
    if (!/^https?:\/\/[^/]+$/.test(trimmed))
        throw new TypeError(`"${server}" is no address such as http://127.0.0.1:7700`);
    return trimmed;
}

function keyOfEnvironment(): string | undefined {
    const { BRAVO_API_KEY: key, BRAVO_API_KEY_FILE: file } = process.env;
    if (key !== undefined && key !== "") return key;
    return file === undefined || file === "" ? undefined : readFileSync(file, "utf8").trim();
}

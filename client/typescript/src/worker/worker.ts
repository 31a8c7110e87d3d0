/** A worker: leases jobs of several queues, has their functions called, and reports how they ended. */

import { once } from "node:events";

import { mayRepeat } from "../api.js";
import type { Definition } from "../definition.js";
import { BravoError } from "../errors.js";
import { Execution } from "../execution/execution.js";
import { type Leased, taskOf, unknown } from "../execution/outcome.js";
import type { HttpCluster } from "../http/cluster.js";
import { after } from "../timer.js";
import { type Ended, Heartbeat } from "./heartbeat.js";
import { Leases, WAIT_MS } from "./leases.js";
import { type Ack, Reports } from "./reports.js";

/** Before a node is asked again that lets nobody wait, as one does that is about to end. */
const PAUSE_MS = 100;
/** What a worker is told to do. */
export interface Orders {
    tasks: readonly Definition[];
    concurrency: number;
    leaseMs: number;
    graceMs: number;
    labels?: Record<string, string> | undefined;
    stop: AbortSignal;
}

interface Queue {
    name: string;
    tasks: Definition[];
    /** The last call brought jobs, so there are probably more. */
    busy: boolean;
    /** A call is under way. */
    asking: boolean;
}

/** Works until it is told to stop, or may not go on. */
export async function work(cluster: HttpCluster, orders: Orders): Promise<void> {
    const worker = new Worker(cluster, orders);
    await worker.run();
}

class Worker {
    readonly #leases: Leases;
    readonly #reports: Reports;
    #queues: Queue[];
    #heartbeat: Heartbeat | undefined;
    /** The functions that are waited for, by job and lease. */
    readonly #running = new Map<string, Execution>();
    /** Places that are kept for what calls under way may bring. */
    #reserved = 0;
    /** Everything that a stop waits for. */
    readonly #open = new Set<Promise<void>>();
    #woken = false;
    readonly #failed = new AbortController();
    readonly #stop: AbortSignal;
    readonly #graceOver = new AbortController();

    constructor(
        readonly cluster: HttpCluster,
        readonly orders: Orders,
    ) {
        this.#leases = new Leases(cluster.api, orders.leaseMs, orders.concurrency, orders.labels);
        this.#reports = new Reports(cluster.api, orders.leaseMs);
        this.#stop = AbortSignal.any([orders.stop, this.#failed.signal]);
        const byQueue = Map.groupBy(orders.tasks, ({ queue }) => queue);
        this.#queues = Array.from(byQueue, ([name, tasks]) => ({ name, tasks, busy: false, asking: false }));
    }

    async run(): Promise<void> {
        const { leaseMs, graceMs } = this.orders;
        this.#heartbeat = await Heartbeat.start({ access: this.cluster.api.access, leaseMs }, (ended) => {
            this.#end(ended);
        });
        this.#wake();
        if (!this.#stop.aborted) await once(this.#stop, "abort");
        const cancelGrace = after(graceMs, () => {
            this.#reports.endGrace();
            this.#graceOver.abort();
            for (const running of this.#running.values()) {
                running.interrupt("the worker stops", { nack: { release: true } });
            }
        });
        while (this.#open.size > 0) await Promise.all(this.#open);
        cancelGrace();
        await this.#heartbeat.stop();
        if (this.#failed.signal.aborted) throw this.#failed.signal.reason as BravoError;
    }

    /** Has the worker look for something to do, once what is under way in this moment is done. */
    #wake(): void {
        if (this.#woken) return;
        this.#woken = true;
        this.#track(
            new Promise<void>((next) => setImmediate(next)).then(async () => {
                this.#woken = false;
                if (!this.#stop.aborted) this.#fill();
                await this.#reports.flush();
            }),
        );
    }

    /**
     * Asks for as many jobs as there are free places. A queue that had jobs gets all of them, without waiting, and the
     * next one its turn afterwards. Of a queue that had none one job is waited for, without a place that is kept for
     * it: if there is none when it comes, it is given back.
     */
    #fill(): void {
        for (const queue of [...this.#queues]) {
            const free = this.#free;
            if (free <= 0) return;
            if (queue.asking) continue;
            this.#queues = [...this.#queues.filter((other) => other !== queue), queue];
            this.#track(queue.busy ? this.#ask(queue, free, this.#reports.take()) : this.#ask(queue, 0, []));
        }
    }

    get #free(): number {
        return this.orders.concurrency - this.#running.size - this.#reserved;
    }

    async #ask(queue: Queue, places: number, acks: Ack[]): Promise<void> {
        queue.asking = true;
        this.#reserved += places;
        let jobs: Leased[] = [];
        let pauseMs = 0;
        const began = performance.now();
        try {
            const stop = places === 0 ? this.#stop : this.#graceOver.signal;
            const answer = await this.#leases.ask(queue.name, places, acks, stop);
            this.#reports.settle(acks, answer.results ?? []);
            jobs = answer.jobs;
            const isRefused = places === 0 && jobs.length === 0 && performance.now() - began < WAIT_MS / 2;
            if (isRefused) pauseMs = PAUSE_MS;
        } catch (error) {
            // Without a server a worker goes on asking. What is refused for good ends it.
            if (acks.length > 0) this.#track(this.#reports.send(acks));
            else if (!(error instanceof BravoError) || !mayRepeat(error.code)) this.#failed.abort(error);
            pauseMs = Math.max(PAUSE_MS, (error as BravoError).retryAfterMs ?? 0);
        }
        this.#reserved -= places;
        if (pauseMs > 0) {
            // Other queues may have the places meanwhile.
            this.#wake();
            await this.cluster.sleep(pauseMs, this.#stop).catch(() => undefined);
        }
        queue.asking = false;
        queue.busy = jobs.length > 0;
        for (const job of jobs) this.#track(this.#do(job, queue.tasks));
        this.#wake();
    }

    async #do(job: Leased, tasks: Definition[]): Promise<void> {
        if (this.#stop.aborted || this.#free <= 0) {
            await this.#reports.nack(job, { release: true });
            return;
        }
        const [lease, task] = [leaseOf(job), taskOf(job, tasks)];
        const execution = task && new Execution(this.cluster, job, task, this.orders.leaseMs);
        if (execution !== undefined) this.#running.set(lease, execution);
        this.#heartbeat?.add({ id: job.id, lease_token: job.lease_token, timeoutMs: task?.timeoutMs });
        const outcome = await (execution?.do() ?? unknown(job));
        this.#running.delete(lease);
        this.#wake();
        if (outcome !== undefined) {
            await ("result" in outcome
                ? this.#reports.ack(job, outcome.result)
                : this.#reports.nack(job, outcome.nack));
        }
        this.#heartbeat?.forget(job);
    }

    #end(ended: Ended): void {
        const running = this.#running.get(leaseOf(ended));
        if (ended.why === "cancelled") running?.cancel();
        else running?.interrupt("the run is lost");
    }

    #track(work: Promise<void>): void {
        const tracked = work.finally(() => this.#open.delete(tracked));
        this.#open.add(tracked);
    }
}

function leaseOf({ id, lease_token }: { id: string; lease_token: number }): string {
    return `${id}/${lease_token}`;
}

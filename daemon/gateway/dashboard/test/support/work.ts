/** What producers and workers do, step by step, so that each state lasts for as long as a test looks at it. */
import type * as Api from "../../src/api/schema";
import type { Nodes } from "./nodes";

export interface Lease {
    id: string;
    lease_token: number;
}

export class Work {
    constructor(private readonly nodes: Nodes) {}

    async enqueue(queue: string, fields: object = {}): Promise<string> {
        const { jobs } = await this.nodes.call<Api.EnqueueAnswer>("POST", "/jobs", {
            queue,
            project_id: "shop",
            ...fields,
        });
        return jobs[0]?.id ?? "";
    }

    async start(name: string, fields: object): Promise<string> {
        return (
            await this.nodes.call<Api.WorkflowStatusAnswer>("POST", "/workflows", {
                name,
                project_id: "shop",
                ...fields,
            })
        ).id;
    }

    job(id: string): Promise<Api.JobAnswer> {
        return this.nodes.call("GET", `/jobs/${id}`);
    }

    async lease(queue: string): Promise<Lease> {
        const body = { worker_id: `${queue}-1`, max: 1, capacity: 4, wait_ms: 5_000, lease_ms: 600_000 };
        for (;;) {
            const [job] = (await this.nodes.call<Api.LeasedAnswer>("POST", `/queues/${queue}/lease`, body)).jobs;
            if (job) return { id: job.id, lease_token: job.lease_token };
        }
    }

    async succeed(queue: string, result: unknown = null): Promise<void> {
        await this.nodes.call("POST", "/jobs/ack", { acks: [{ ...(await this.lease(queue)), result }] });
    }

    async succeedMany(queue: string, max: number): Promise<void> {
        const { jobs } = await this.nodes.call<Api.LeasedAnswer>("POST", `/queues/${queue}/lease`, {
            worker_id: `${queue}-1`,
            max,
            capacity: max,
        });
        if (jobs.length)
            await this.nodes.call("POST", "/jobs/ack", {
                acks: jobs.map(({ id, lease_token }) => ({ id, lease_token })),
            });
    }

    /** Fails the next job of the queue: for good, unless `how` says otherwise. */
    async fail(queue: string, error: string, how: object = { dead: true }): Promise<void> {
        await this.nack(await this.lease(queue), error, how);
    }

    async nack(lease: Lease, error: string, how: object = { dead: true }): Promise<void> {
        await this.nodes.call("POST", "/jobs/nack", { nacks: [{ ...lease, error, ...how }] });
    }

    async note(lease: Lease, entries: Api.NewEntry[]): Promise<void> {
        await this.nodes.call("POST", "/jobs/journal", { journals: [{ ...lease, entries }] });
    }

    async emit({ id, lease_token }: Lease, events: Api.EmittedBody[]): Promise<void> {
        await this.nodes.call("POST", `/jobs/${id}/stream`, { lease_token, events });
    }

    async park(lease: Lease, signal: string, question?: Api.QuestionBody): Promise<void> {
        await this.nodes.call("POST", "/jobs/park", {
            parks: [{ ...lease, waits: [{ key: signal, signal, question }] }],
        });
    }

    async askMany(lease: Lease, count: number): Promise<void> {
        const waits = Array.from({ length: count }, (_, n) => ({ key: `q${n}`, signal: `q${n}`, question: {} }));
        await this.nodes.call("POST", "/jobs/park", { parks: [{ ...lease, waits }] });
    }

    async cancel(id: string): Promise<void> {
        await this.nodes.call("POST", `/jobs/${id}/cancel`);
    }

    /** What a run has in its journal under a key. */
    async noted(id: string, key: string): Promise<unknown> {
        const { entries } = await this.nodes.call<Api.JournalAnswer>("GET", `/jobs/${id}/journal`);
        return entries.find((entry) => entry.key === key)?.value;
    }
}

/** Plays scripts of `tests/runs`, which a page there describes. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";

import { Api } from "../src/api.js";
import { BravoError } from "../src/errors.js";
import { HttpCluster } from "../src/http/cluster.js";

/** A call of a script: its first member says what it does, and to which job or lease. */
export type Call = Record<string, unknown>;

/** Calls that take many items, and what they call them. */
const LISTS: Record<string, string> = {
    write: "journals",
    park: "parks",
    extend: "leases",
    ack: "acks",
    nack: "nacks",
};
const WAIT_MS = 20_000;
const JOBS = "/api/v1/jobs";

/** One script's jobs and leases, by their names. */
export class Player {
    readonly #api: Api;
    readonly #queues = new Map<string, string>();
    readonly #jobs = new Map<string, string>();
    readonly #leases = new Map<string, { id: string; lease_token: number }>();

    constructor(
        server: string,
        readonly pass: (ms: number) => Promise<void>,
    ) {
        this.#api = new Api({ servers: [server] });
    }

    /** Makes the calls, and holds the answers to what the script says. */
    async play(script: readonly Call[]): Promise<void> {
        for (const call of script) {
            const { answer, refused, ...rest } = call;
            const [[what, subject] = ["", ""], ...fields] = Object.entries(rest);
            const found = await this.#made(what, subject as string, Object.fromEntries(fields)).catch(
                (error: unknown) => {
                    if (error instanceof BravoError) return error;
                    throw error;
                },
            );
            const code = found instanceof BravoError ? found.code : undefined;
            assert.equal(code, refused, `${JSON.stringify(call)}: ${String(found)}`);
            if (answer !== undefined) compare(answer, found, JSON.stringify(call));
        }
    }

    async #made(what: string, subject: string, call: Call): Promise<unknown> {
        const job = `${JOBS}/${this.#jobs.get(subject) ?? ""}`;
        const lease = this.#leases.get(subject);
        const list = LISTS[what];
        if (list !== undefined)
            return await this.#item(what === "write" ? "journal" : what, list, { ...lease, ...call });
        switch (what) {
            case "enqueue":
                return await this.#enqueue(subject, call);
            case "workflow":
                return await this.#workflow(subject, call);
            case "link": {
                const of = typeof call.name === "string" ? `signals/${call.name}` : "stream";
                const link = await this.#api.post<Call>(`${job}/${of}/link`, { ttl_ms: call.ttl_ms });
                return { expires: link.expires_at != null };
            }
            case "lease": {
                await this.#lease(subject, call);
                return;
            }
            case "unready":
                assert.deepEqual(await this.#leased(subject, { wait_ms: 0 }), []);
                return undefined;
            case "children":
                return await this.#children(subject, call.jobs as Call[]);
            case "signal":
                return await this.#api.post(`${job}/signals/${String(call.name)}`, JSON.stringify(call.value));
            case "cancel":
                return await this.#api.post(`${job}/cancel`, "");
            case "retry":
                return await this.#api.post(`${job}/retry`, call.from === undefined ? "" : call);
            case "read":
                return await this.#api.get(`${job}?wait_ms=${WAIT_MS}`, { waitMs: WAIT_MS });
            case "entries":
                return await this.#api.get(
                    `${job}/journal?${new URLSearchParams(call as Record<string, string>).toString()}`,
                );
            case "questions":
                return await this.#questions(subject);
            case "emit":
                return await this.#api.post(`${JOBS}/${lease?.id ?? ""}/stream`, {
                    ...call,
                    lease_token: lease?.lease_token,
                });
            case "stream":
                return await this.#stream(subject);
            case "pass_ms": {
                await this.pass(Number(subject));
                return;
            }
            default:
                throw new Error(`no player knows the call ${what}`);
        }
    }

    async #item(path: string, list: string, item: Call): Promise<unknown> {
        const { results } = await this.#api.post<{ results: { ok: boolean; code: string }[] }>(`${JOBS}/${path}`, {
            [list]: [item],
        });
        if (results[0]?.ok !== true) throw new BravoError(results[0]?.code ?? "", "");
        return results[0];
    }

    #queue(name: string): string {
        const queue = `runs-${randomUUID()}`;
        this.#queues.set(name, queue);
        return queue;
    }

    async #enqueue(name: string, { beside, fields }: Call): Promise<unknown> {
        const queue = this.#queues.get(beside as string) ?? this.#queue(name);
        this.#queues.set(name, queue);
        const jobs = [{ queue, ...(fields as Call | undefined) }];
        const answer = await this.#api.post<{ jobs: { id: string }[] }>(JOBS, { jobs });
        return this.#name(name, answer.jobs[0]?.id ?? "");
    }

    /** Gives a job its name, and says whether it has had one. */
    #name(name: string, id: string): unknown {
        const duplicate = [...this.#jobs.values()].includes(id);
        this.#jobs.set(name, id);
        return { duplicate };
    }

    async #workflow(name: string, { as, key }: Call): Promise<unknown> {
        const lease = this.#leases.get(name);
        const workflow = { name: "script", tasks: [{ id: "task", queue: this.#queue(as as string) }] };
        const child = { lease_token: lease?.lease_token, key, workflow };
        const { id } = await this.#api.post<{ id: string }>(`${JOBS}/${lease?.id ?? ""}/workflows`, child);
        // In memory a job stands for it.
        if (!id.startsWith("w")) {
            this.#queues.set(as as string, (await this.#api.get<{ queue: string }>(`${JOBS}/${id}`)).queue);
        }
        return this.#name(as as string, id);
    }

    async #leased(name: string, fields: Call): Promise<Leased[]> {
        const path = `/api/v1/queues/${this.#queues.get(name) ?? ""}/lease`;
        const asked = { worker_id: "player", max: 1, ...fields };
        return (await this.#api.post<{ jobs: Leased[] }>(path, asked, { waitMs: WAIT_MS })).jobs;
    }

    async #lease(name: string, { as, journal, lease_ms = 30_000 }: Call): Promise<void> {
        const [job] = await this.#leased(name, { wait_ms: WAIT_MS, lease_ms });
        assert.ok(job, `no worker gets ${name}`);
        this.#leases.set(as as string, { id: job.id, lease_token: job.lease_token });
        if (journal !== undefined) compare(journal, job.journal?.entries ?? [], `the journal of ${name}`);
    }

    async #children(name: string, children: Call[]): Promise<unknown> {
        const jobs = children.map(({ as, job, ...child }) => {
            return { ...child, job: { queue: this.#queue(as as string), ...(job as Call | undefined) } };
        });
        const lease = this.#leases.get(name);
        const path = `${JOBS}/${lease?.id ?? ""}/children`;
        const answer = await this.#api.post<{ jobs: { id: string }[] }>(path, {
            lease_token: lease?.lease_token,
            jobs,
        });
        for (const [at, { id }] of answer.jobs.entries()) {
            const as = children[at]?.as as string;
            this.#jobs.set(as, id);
            this.#queues.set(as, (await this.#api.get<{ queue: string }>(`${JOBS}/${id}`)).queue);
        }
        return answer;
    }

    async #questions(name: string): Promise<unknown> {
        const { questions } = await this.#api.get<{ questions: { job_id: string }[] }>("/api/v1/questions");
        return questions.filter(({ job_id }) => job_id === this.#jobs.get(name));
    }

    async #stream(name: string): Promise<unknown> {
        const events = new HttpCluster(this.#api).watch(this.#jobs.get(name) ?? "");
        return await Array.fromAsync(events, (event) => ["reset" in event ? "reset" : "data", event]);
    }
}

interface Leased {
    id: string;
    lease_token: number;
    journal?: { entries: unknown[] } | null;
}

/** Whether all is there that is expected. What is null may be absent. */
function compare(expected: unknown, found: unknown, what: string): void {
    if (Array.isArray(expected)) {
        assert.equal((found as unknown[]).length, expected.length, `${what}: ${JSON.stringify(found)}`);
        for (const [at, one] of expected.entries()) compare(one, (found as unknown[])[at], what);
    } else if (typeof expected === "object" && expected !== null) {
        for (const [name, value] of Object.entries(expected)) compare(value, (found as Call | undefined)?.[name], what);
    } else assert.equal(found ?? null, expected, what);
}

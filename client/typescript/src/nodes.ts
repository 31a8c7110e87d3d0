/** Which node gets the next call. */

/** So many answers in a row name one leader before calls go there. If they take longer, a move is not worth it. */
const IN_A_ROW = 32;
const WITHIN_MS = 5_000;
/** After a move, no leader is followed for so long: it may be the node that has just failed. */
const STAY_MS = 30_000;

/** Stays at one server until it fails, or passes all jobs on to another one of the list. */
export class Nodes {
    #at: number;
    #row = { leader: "", count: 0, since: -Infinity };
    #moved = -Infinity;

    constructor(
        readonly servers: readonly string[],
        readonly now: () => number = () => performance.now(),
    ) {
        // Programs spread over the nodes.
        this.#at = Math.floor(Math.random() * servers.length);
    }

    get server(): string {
        return this.servers[this.#at] ?? "";
    }

    moveOn(): void {
        this.#move((this.#at + 1) % this.servers.length);
    }

    /** Takes the `X-Leader` of an enqueue or lease call, empty if it had none. */
    note(leader: string): void {
        const now = this.now();
        if (leader !== this.#row.leader || now - this.#row.since > WITHIN_MS) {
            this.#row = { leader, count: 0, since: now };
        }
        this.#row.count += 1;
        if (leader === "" || this.#row.count < IN_A_ROW || now - this.#moved < STAY_MS) return;
        // The API key is for the servers that it was given for.
        const to = this.servers.findIndex((server) => server.split("/")[2]?.toLowerCase() === leader.toLowerCase());
        if (to >= 0) this.#move(to);
    }

    #move(to: number): void {
        this.#at = to;
        this.#moved = this.now();
    }
}

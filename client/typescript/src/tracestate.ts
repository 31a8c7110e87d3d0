/** W3C's `tracestate`. OpenTelemetry's API has deprecated its own, and the library cannot count on the SDK. */

import type * as OpenTelemetry from "@opentelemetry/api";

const MEMBERS_MAX = 32;
const LENGTH_MAX = 512;
/** A key, which may have a tenant before it, and printable ASCII but for commas and equals signs. */
const MEMBER = /^(?:[a-z][a-z0-9_*/-]{0,255}|[a-z0-9][a-z0-9_*/-]{0,240}@[a-z][a-z0-9_*/-]{0,13})=[ -+\--<>-~]{1,256}$/;

/** What vendors keep with a trace. A change makes a new one. */
export class TraceState implements OpenTelemetry.TraceState {
    /** The one that was changed last comes first. */
    readonly #members = new Map<string, string>();

    /** Leaves out members that are not valid or too many, and all of a text that is too long. */
    constructor(text: string) {
        if (text.length > LENGTH_MAX) return;
        for (const member of text.split(",").map((part) => part.trim())) {
            const [key = "", value = ""] = member.split("=");
            if (MEMBER.test(member) && this.#members.size < MEMBERS_MAX) this.#members.getOrInsert(key, value);
        }
    }

    get(key: string): string | undefined {
        return this.#members.get(key);
    }

    /** Changes nothing if the member is not valid, or makes the text too long. */
    set(key: string, value: string): TraceState {
        const [member, others] = [`${key}=${value}`, this.#without(key)];
        const text = [member, ...others].join();
        return MEMBER.test(member) && text.length <= LENGTH_MAX ? new TraceState(text) : this;
    }

    unset(key: string): TraceState {
        return new TraceState(this.#without(key).join());
    }

    serialize(): string {
        return this.#without(undefined).join();
    }

    #without(key: string | undefined): string[] {
        return [...this.#members].flatMap(([name, value]) => (name === key ? [] : `${name}=${value}`));
    }
}

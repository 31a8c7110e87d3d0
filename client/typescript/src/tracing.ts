/** Passes the present span on to jobs and workflows, if the program has OpenTelemetry's API. */

import { createRequire } from "node:module";

import type * as OpenTelemetry from "@opentelemetry/api";

import type { Cluster, NewJob, NewWorkflow } from "./cluster.js";
import { BravoError } from "./errors.js";
import { TraceState } from "./tracestate.js";

type Metadata = Record<string, unknown>;

/** The members of metadata that name a span, if there is one. */
export type Span = { traceparent: string; tracestate?: string } | undefined;

const PARENT = /^00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/;

const api = ((): typeof OpenTelemetry | undefined => {
    try {
        // All copies of it in a process share the present span.
        return createRequire(import.meta.url)("@opentelemetry/api") as typeof OpenTelemetry;
    } catch {
        return undefined;
    }
})();

const METADATA_BYTES_MAX = 16 << 10;

/** A job or a workflow, with this span in its metadata unless that names one or is full. */
export function traced<T extends NewJob | NewWorkflow>(asked: T, span: Span): T {
    if (span === undefined || asked.metadata?.traceparent !== undefined) return asked;
    const metadata = { ...asked.metadata, ...span };
    return Buffer.byteLength(JSON.stringify(metadata)) > METADATA_BYTES_MAX ? asked : { ...asked, metadata };
}

/** Starts a workflow in the present span, and gives its id. */
export async function started(cluster: Pick<Cluster, "workflow">, plain: NewWorkflow): Promise<string> {
    const workflow = traced(plain, present());
    try {
        return await cluster.workflow(workflow);
    } catch (error) {
        // Before 0.5, and until a cluster's rules are raised, workflows have no metadata.
        const isRefused = error instanceof BravoError && ["invalid_argument", "conflict"].includes(error.code);
        if (workflow === plain || !isRefused) throw error;
        return await cluster.workflow(plain);
    }
}

/** The span that the program is in. */
export function present(): Span {
    const span = api?.trace.getSpanContext(api.context.active());
    if (span === undefined || api?.isSpanContextValid(span) !== true) return undefined;
    const traceparent = `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, "0")}`;
    return spanOf({ traceparent, tracestate: span.traceState?.serialize() });
}

/** The span that a job's metadata names. */
export function spanOf({ traceparent, tracestate }: Metadata): Span {
    if (typeof traceparent !== "string") return undefined;
    return typeof tracestate === "string" && tracestate !== "" ? { traceparent, tracestate } : { traceparent };
}

/** Calls a job's function in the span that the job was started in. */
export function within<T>({ traceparent, tracestate }: Metadata, code: () => T): T {
    if (api === undefined) return code();
    const [, traceId, spanId, flags] = PARENT.exec(typeof traceparent === "string" ? traceparent : "") ?? [];
    if (traceId === undefined || spanId === undefined) return code();
    const state = typeof tracestate === "string" ? { traceState: new TraceState(tracestate) } : {};
    const span = { traceId, spanId, traceFlags: parseInt(flags ?? "", 16), isRemote: true, ...state };
    return api.context.with(api.trace.setSpanContext(api.context.active(), span), code);
}

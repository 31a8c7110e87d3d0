/** What went wrong: refusals of the server, runs that did not succeed, and what a task throws to say how it ended. */

import { type Duration, milliseconds } from "./duration.js";

/** The server refused a call, or none answered. */
export class BravoError extends Error {
    override readonly name: string = "BravoError";

    constructor(
        /** The kind of refusal: a code of the manual's page "Error codes", or `unreachable` if no server answered. */
        readonly code: string,
        /** What was wrong, for people. */
        readonly detail: string,
        /** Where waiting helps: how long. */
        readonly retryAfterMs?: number,
        options?: ErrorOptions,
    ) {
        super(`${code}: ${detail}`, options);
    }
}

/**
 * A run ended without a result: `code` is `dead` or `cancelled`, and `detail` its last error. For a workflow `code` is
 * `failed` or `cancelled`. It is `payload_too_large` if the result cannot be handed over.
 */
export class RunFailed extends BravoError {
    override readonly name = "RunFailed";
}

/**
 * Thrown by a task that cannot be done now: it is tried again after the pause. No failure, and no attempt is used up.
 */
export class RetryLater extends Error {
    override readonly name = "RetryLater";
    /** @internal */
    readonly pause: Duration;

    constructor(pause: Duration) {
        milliseconds(pause);
        super(`again in ${pause}`);
        this.pause = pause;
    }
}

/** Thrown by a task that can never be done: it fails at once, whatever attempts are left. */
export class Fail extends Error {
    override readonly name = "Fail";
}

/** Thrown by a step that may be done only once, if it began and nobody knows how it ended. */
export class Unknown extends Error {
    override readonly name = "Unknown";
}

/** Thrown where a run waits that was cancelled, if its task cleans up. */
export class Cancelled extends Error {
    override readonly name = "Cancelled";
}

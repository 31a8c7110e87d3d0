/** Bravo's client library: tasks from ordinary functions, workers that do them, and runs that outlive their workers. */

export { App, type AppOptions, type OpenQuestion, type WorkOptions } from "./app.js";
export type { Heard, Said } from "./cluster.js";
export type { TaskOptions } from "./definition.js";
export type { Duration } from "./duration.js";
export { BravoError, Cancelled, Fail, RetryLater, RunFailed, Unknown } from "./errors.js";
export { signal } from "./execution/context.js";
export type { Link, Run } from "./run.js";
export type { Schema } from "./schema.js";
export type { Callable, RunOptions, Starter, Task } from "./task.js";
export type { About } from "./template.js";
export type { Functions, TestOptions } from "./testing/test.js";
export { ask, emit, type Question, sleep, stepId, waitFor, type WaitOptions } from "./waits.js";
export type { Results, Workflow, WorkflowRun } from "./workflow.js";

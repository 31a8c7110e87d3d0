/** A worker in a process of its own. Its arguments are a queue, the length of its leases, and the server. */

import type { Duration } from "../src/index.js";

const [, , queue = "", lease, server] = process.argv;
process.env.BRAVO_SERVER = server;
const { app } = await import("./tasks.js");
await app.work({ queues: [queue], lease: lease as Duration, grace: "5m" });
console.log("ended");

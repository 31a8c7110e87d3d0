/** The next version of the agent: it does research before it plans, and has the draft checked. */

import { App, ask, emit, stepId } from "bravo-queue";

import { complete } from "./model.ts";

const app = new App();

const llm = app.task("llm", async (prompt: string) => await complete(prompt, stepId()), { retries: 5, timeout: "5m" });

const draft = app.task("draft", async (notes: string) => {
    const text = await complete(`draft ${notes}`, stepId());
    for (const token of text.split(" ")) await emit(token);
    return text;
});

const section = app.task("section", async (title: string) => await llm(`write ${title}`));

app.task("report", async (topic: string) => {
    const research = await llm(`research ${topic}`);
    const text = await llm(`check ${await draft((await llm(`plan ${topic}`)) + research)}`);
    if (!(await ask("publish", { timeout: "7d" }))) return "rejected";
    const parts = await Promise.all(Array.from({ length: 20 }, (_, part) => section.run(`${topic} ${part}`)));
    return await llm(`publish ${parts.length} parts of ${text}`);
});

await app.work({ lease: "2s", concurrency: 50 });

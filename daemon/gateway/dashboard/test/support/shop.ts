/** A shop on an ordinary bad day: something of each kind, in states that last. */
import type { Nodes } from "./nodes";
import { Work } from "./work";

const ORDER = {
    description: "Takes an order from the warehouse to the door.",
    parameters: {
        type: "object",
        required: ["customer"],
        properties: {
            customer: { type: "string", title: "Customer" },
            lines: { type: "array", title: "Lines", default: ["tea", "cup"] },
            gift: { type: "boolean", title: "Gift", default: false },
        },
    },
    tasks: [
        { id: "reserve", queue: "stock", foreach: "input.lines", input: { sku: "{{ item }}" } },
        { id: "invoice", queue: "billing", depends_on: ["reserve"], input: { customer: "{{ input.customer }}" } },
        { id: "pack", queue: "packing", depends_on: ["reserve"] },
        { id: "wrap", queue: "gifts", depends_on: ["reserve"], when: "input.gift" },
        { id: "review", approval: true, depends_on: ["invoice"] },
        { id: "label", queue: "labels", depends_on: ["pack", "wrap"] },
        { id: "ship", queue: "shipping", depends_on: ["review", "label"] },
        { id: "notify", queue: "mail", depends_on: ["ship", "invoice"] },
    ],
};

const REFUND = {
    type: "object",
    required: ["decision"],
    properties: {
        decision: { title: "Decision", enum: ["refund", "replace", "decline"] },
        amount: { type: "number", title: "Amount", minimum: 0, default: 24.9 },
        note: { type: "string", title: "Note to the customer" },
    },
};

/** Returns the ids of what views are opened for. */
export async function openShop(nodes: Nodes) {
    const work = new Work(nodes);
    await nodes.call("PUT", "/webhooks/ops?project_id=shop", {
        url: `${nodes.url}/health`,
        events: ["workflow.failed"],
    });
    await nodes.call("PUT", "/templates/order", ORDER);
    await nodes.call("PUT", "/schedules/yearly-report", {
        cron: "30 6 1 JAN *",
        timezone: "Europe/Berlin",
        job: { queue: "reports", project_id: "shop" },
    });
    await nodes.text("PUT", "/artifacts/shop/invoices/4711.txt", "Invoice 4711\n2 tea, 1 cup\n", "text/plain");
    await nodes.call("POST", "/keys", { name: "storefront", project_id: "shop", roles: ["enqueue", "read"] });
    await nodes.call("PUT", "/scaling/mail", { min: 1, max: 12 });
    const arrivals = Array.from({ length: 3_600 }, (_, tick) =>
        Math.round(24 + 12 * Math.sin(tick / 170) + ((tick * 7) % 11)),
    );
    await nodes.call("PUT", "/scaling/mail/history", {
        arrivals,
        completed: arrivals,
        tick_ms: 2_000,
        service_ms: 300,
    });
    const [order, dead, run] = await Promise.all([
        heldOrder(work),
        deadMail(work),
        askingRun(work),
        failedImport(work),
    ]);
    return { order, dead, run };
}

async function heldOrder(work: Work): Promise<string> {
    const id = await work.start("Order 4711", { template: "order", input: { customer: "ada" } });
    await work.succeed("stock", { shelf: "A4" });
    await work.succeed("stock", { shelf: "C1" });
    await work.fail("billing", "the tax service timed out", { retry_in_ms: 1 });
    await work.succeed("billing", { number: 4711, total: 24.9 });
    await work.succeed("packing");
    return id;
}

async function deadMail(work: Work): Promise<string> {
    const id = await work.enqueue("mail", {
        payload: { to: "ada@example.org", subject: "Your order" },
        metadata: { order: 4711 },
    });
    await work.fail("mail", "451 try again later", { retry_in_ms: 1 });
    await work.fail("mail", "550 the mailbox ada@example.org is unavailable");
    return id;
}

async function askingRun(work: Work): Promise<string> {
    const id = await work.enqueue("support", { payload: { ticket: 812 } });
    const lease = await work.lease("support");
    await work.note(lease, [{ key: "classify", value: "damaged goods", took_ms: 900 }]);
    await work.emit(lease, [{ step: "draft", data: "Dear Grace, we are sorry that the teapot arrived broken." }]);
    await work.note(lease, [{ key: "draft", value: { words: 10 }, took_ms: 400 }]);
    await work.park(lease, "refund", {
        title: "Refund order 4698?",
        data: { customer: "grace", total: 24.9 },
        schema: REFUND,
    });
    return id;
}

async function failedImport(work: Work): Promise<void> {
    await work.start("Import of the catalogue", { tasks: [{ id: "fetch", queue: "imports" }] });
    await work.fail("imports", "the supplier's feed has no prices");
}

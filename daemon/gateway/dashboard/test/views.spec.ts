import { expect, test } from "./support/dashboard";
import { inspect } from "./support/inspect";
import { openShop } from "./support/shop";

// What other tests leave behind would push the shop off the first pages.
test.use({ group: "views" });

let shop: Awaited<ReturnType<typeof openShop>>;

test.beforeAll(async ({ nodes }) => {
    shop = await openShop(nodes);
});

/** Addresses, each with texts that its view must show. */
const VIEWS: Record<string, () => Record<string, (string | RegExp)[]>> = {
    "the overview and the inbox": () => ({
        overview: [
            "1 dead job in mail",
            "without an answer",
            "Order 4711 waits for the approval of review",
            "Import of the catalogue failed",
            "3 of 3",
            /Arrived\/s \d/,
            /Longest wait \d/,
            "Mean work time",
        ],
        inbox: ["Refund order 4698?", "Order 4711"],
    }),
    "queues and jobs": () => ({
        queues: ["billing", "labels"],
        "queues/mail?hours=1": [/Arrived\/s \d/, shop.dead],
        "jobs?state=dead&queue=mail": ["550 the mailbox"],
        [`jobs/${shop.dead}`]: ["Your order", "451 try again later"],
        [`jobs/${shop.run}`]: ["It waits for the answer", "damaged goods", "Refund order 4698?"],
    }),
    "workflows and what starts them": () => ({
        "workflows?template=order": ["Order 4711"],
        [`workflows/${shop.order}?task=invoice`]: [
            "Waits for approval",
            "No worker for its queue",
            "the tax service timed out",
            '"number": 4711',
        ],
        [`workflows/${shop.order}?task=reserve&show=table`]: ['"shelf": "C1"', '"cup"', "task review, task label"],
        schedules: ["30 6 1 JAN *"],
        "schedules/yearly-report": ["Europe/Berlin", "05:30:00"],
        "templates?q=warehouse": ["Takes an order"],
        "templates/order": ["Job in gifts, on a condition"],
    }),
    "artifacts and webhooks": () => ({
        "artifacts?project=shop&file=invoices/4711.txt": ["2 tea, 1 cup"],
        "webhooks?project=shop": ["workflow.failed", /j\d+-\d+/],
    }),
    "the views of operators": () => ({
        workers: ["Last heard"],
        scaling: ["mail", "bravod"],
        "scaling/mail": [/Arrived \d/, /Agents needed \d/, "1 to 12"],
        cluster: ["Node 3", "Partition 2"],
        keys: ["storefront"],
        audit: ["key.make"],
    }),
};

for (const [name, views] of Object.entries(VIEWS)) {
    test(`${name} show what is there, whole and accessible at both widths`, async ({ dashboard, page, work }) => {
        // A worker is listed for a minute only.
        await work.enqueue("thumbnails");
        await work.succeed("thumbnails");
        for (const [address, texts] of Object.entries(views())) {
            await dashboard.open(address);
            for (const text of texts) await dashboard.shows(text);
            await expect(page.getByText("Loading…")).toHaveCount(0);
            await inspect(page, address);
        }
    });
}

test("what users wrote stays text, and fits however long it is", async ({ dashboard, page, work }) => {
    const markup = `<b id="written">${"W".repeat(120)}</b>`;
    const [queue, task] = ["q".repeat(60), "t".repeat(60)];
    const id = await work.start(markup, { input: { [markup]: markup }, tasks: [{ id: task, queue, payload: markup }] });
    await work.fail(queue, `${markup}\n    at line 2`);
    for (const address of [
        `workflows/${id}?task=${task}&show=table`,
        "workflows?status=failed",
        `jobs?queue=${queue}`,
    ]) {
        await dashboard.open(address);
        await dashboard.shows('<b id="written">');
        await expect(page.locator("#written")).toHaveCount(0);
        await inspect(page, `long ${address.slice(0, 12)}`);
    }
});

test("the content policy lets in the node's own script and style, and nothing else", async ({ nodes }) => {
    const policy = (await fetch(nodes.url)).headers.get("content-security-policy") ?? "";
    expect(Object.fromEntries(policy.split(";").map((part) => part.trim().split(/ (.*)/, 2)))).toEqual({
        "default-src": "'none'",
        "script-src": "'self'",
        "style-src": "'self'",
        "connect-src": "'self'",
        "base-uri": "'none'",
        "form-action": "'none'",
        "frame-ancestors": "'none'",
    });
});

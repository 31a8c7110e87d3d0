import { expect, test } from "./support/dashboard";
import { inspect } from "./support/inspect";

const of = (customer: string, more: object = {}) => ({ metadata: { attributes: { customer }, ...more } });

test("jobs are found by a filter that is in the address, newest first, and a wrong one is told", async ({
    dashboard,
    page,
    work,
}) => {
    dashboard.expected.push(/status of 400/);
    const first = await work.enqueue("bills", of('Tea & "Co"', { kind: 3 }));
    await work.enqueue("bills", of("acme"));
    const last = await work.enqueue("bills", of('Tea & "Co"'));
    const found = page.locator("tbody .id");
    const search = async (filter: string) => {
        await page.getByLabel("Filter").fill(filter);
        await page.keyboard.press("Enter");
    };
    await dashboard.open(`jobs/${first}`);
    await page.getByRole("link", { name: 'customer: Tea & "Co"' }).click();
    await expect(found).toHaveText([last, first]);
    await page.getByRole("link", { name: "oldest" }).click();
    await expect(found).toHaveText([first, last]);
    const byTime = page.waitForRequest((request) =>
        (new URL(request.url()).searchParams.get("filter") ?? "").includes("enqueued_at > -1h"),
    );
    await page.getByRole("link", { name: "last hour" }).click();
    await byTime;
    await search(`metadata.kind = 3 or id = ${last}`);
    await expect(page).toHaveURL(/filter=metadata\.kind/);
    await page.reload();
    await expect(found).toHaveText([first, last]);
    await inspect(page, "jobs found");
    await search("colour = red");
    await expect(page.getByRole("main").locator(".notice.bad")).toContainText("colour");
    await expect(dashboard.button("Cancel all")).toHaveCount(0);
});

test("all jobs that a list shows are cancelled and retried after a question, and no others", async ({
    dashboard,
    page,
    nodes,
    work,
}) => {
    const job = { queue: "reminders", project_id: "shop", ...of("initech") };
    await nodes.call("POST", "/jobs", { jobs: Array.from({ length: 30 }, () => job) });
    const others = [await work.enqueue("reminders", of("globex")), await work.enqueue("dunning", of("initech"))];
    await dashboard.open("jobs?queue=reminders&filter=attributes.customer%3Dinitech");
    await dashboard.button("Cancel all").click();
    await expect(dashboard.dialog).toContainText("queue = reminders and attributes.customer=initech");
    await inspect(page, "bulk question");
    await dashboard.button("Cancel all", dashboard.dialog).click();
    await dashboard.shows("is done: 30 matched, 30 changed.");
    await expect(dashboard.row("cancelled")).toHaveCount(25);
    for (const id of others) expect((await work.job(id)).state).toBe("ready");
    await dashboard.confirm("Retry all");
    await expect(dashboard.row("ready")).toHaveCount(25);
    await inspect(page, "bulk done");
});

test("workflows are found by an attribute, and those that failed are redriven", async ({ dashboard, page, work }) => {
    const id = await work.start("Payroll", { tasks: [{ id: "pay", queue: "payroll" }], ...of("umbrella") });
    await work.fail("payroll", "the bank is closed");
    await dashboard.open(`workflows/${id}`);
    await page.getByRole("link", { name: "customer: umbrella" }).click();
    await expect(page.locator("tbody tr")).toHaveText([/Payroll.*failed/]);
    await dashboard.confirm("Redrive all");
    await dashboard.shows("1 matched, 1 changed.");
    await expect(dashboard.row("Payroll")).toContainText("running");
    await inspect(page, "workflows found");
    await work.succeed("payroll");
});

test("a bulk action that has not ended is stopped", async ({ dashboard, page, nodes, work }) => {
    const id = await work.enqueue("leaflets");
    // Nodes would be done with it at once.
    await nodes.call("POST", "/queues/bravo.bulk/pause");
    await dashboard.open("jobs?queue=leaflets");
    await dashboard.confirm("Cancel all");
    await dashboard.button("Stop").click();
    await dashboard.shows("was stopped: 0 matched, 0 changed.");
    await nodes.call("POST", "/queues/bravo.bulk/resume");
    await page.getByRole("link", { name: "Dismiss" }).click();
    await expect(page.getByText("The bulk action")).toHaveCount(0);
    expect((await work.job(id)).state).toBe("ready");
});

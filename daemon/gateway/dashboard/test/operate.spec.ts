import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type {
    ClusterStateAnswer,
    LoadAnswer,
    QueueListAnswer,
    ScheduleListAnswer,
    WebhookAnswer,
} from "../src/api/schema";
import { expect, test } from "./support/dashboard";
import { inspect } from "./support/inspect";

test("an artifact is uploaded, downloaded and deleted", async ({ dashboard, page, nodes }) => {
    await dashboard.open("artifacts?project=files");
    await dashboard.button("Upload").click();
    await dashboard.dialog
        .getByLabel("File")
        .setInputFiles({ name: "a b.txt", mimeType: "text/plain", buffer: Buffer.from("tea") });
    await dashboard.button("Upload", dashboard.dialog).click();
    await dashboard.told("Stored a b.txt.");
    expect(await nodes.text("GET", "/artifacts/files/a%20b.txt")).toBe("tea");
    const [download] = await Promise.all([page.waitForEvent("download"), dashboard.button("Download").click()]);
    expect(readFileSync(await download.path(), "utf8")).toBe("tea");
    await dashboard.confirm("Delete");
    await dashboard.shows("There are no such artifacts.");
});

test("a webhook is added with its secret, disabled, enabled and deleted", async ({ dashboard, nodes }) => {
    const webhook = () => nodes.call<WebhookAnswer>("GET", "/webhooks/pager?project_id=hooks");
    await dashboard.open("webhooks?project=hooks");
    await dashboard.confirm("Add", { Name: "pager", URL: `${nodes.url}/health`, Events: "job.dead, workflow.*" });
    await expect(dashboard.dialog).toContainText("whsec_");
    await dashboard.button("Done", dashboard.dialog).click();
    await dashboard.confirm("Disable");
    await expect.poll(webhook).toMatchObject({ disabled: true, events: ["job.dead", "workflow.*"] });
    await dashboard.button("Enable").click();
    await expect.poll(webhook).toMatchObject({ disabled: false });
    await dashboard.confirm("Delete");
    await dashboard.shows("This project has no webhook.");
});

test("a delivery that died is listed with the receiver's answer, and is sent again", async ({
    dashboard,
    nodes,
    work,
}) => {
    let status = 410;
    const receiver = createServer((_, answer) => answer.writeHead(status).end())
        .listen(0, "127.0.0.1")
        .unref();
    await once(receiver, "listening");
    const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`;
    await nodes.call("PUT", "/webhooks/bell?project_id=belfry", { url, events: ["job.dead"] });
    await work.enqueue("ropes", { project_id: "belfry" });
    await work.fail("ropes", "it tore");
    await dashboard.open("webhooks?project=belfry");
    await expect(dashboard.card("Deliveries").locator("tbody tr")).toHaveText([/dead.*410/]);
    status = 204;
    await dashboard.button("Enable").click();
    await dashboard.told("Enabled bell.");
    await dashboard.card("Deliveries").getByRole("link", { name: /^j\d/ }).click();
    await expect(dashboard.card("Payload")).toContainText("it tore");
    await dashboard.button("Retry").click();
    await expect(dashboard.state).toHaveText("succeeded");
    receiver.close();
});

test("a worker is listed with what it holds, and charts follow the queue", async ({ dashboard, work }) => {
    await work.enqueue("kilns");
    await work.lease("kilns");
    await dashboard.open("workers");
    await expect(dashboard.row("kilns-1")).toContainText("of 4");
    await dashboard.row("kilns-1").getByRole("link", { name: "kilns" }).click();
    await expect(dashboard.card("Load")).toContainText(/Ready 0.*In flight 1/);
    await work.enqueue("kilns");
    await expect(dashboard.card("Load")).toContainText(/Ready 1.*In flight 1/);
});

test("charts have what happened before the page was opened, and the page follows no job's events", async ({
    dashboard,
    page,
    nodes,
    work,
}) => {
    const points = async () => (await nodes.call<LoadAnswer>("GET", "/load?queue=glazes")).points;
    await expect.poll(points).not.toEqual([]);
    await work.enqueue("glazes");
    await work.fail("glazes", "it cracked");
    await expect.poll(async () => (await points()).some(({ failed }) => failed === 1)).toBe(true);
    const asked = new Set<string>();
    page.on("request", (request) => asked.add(new URL(request.url()).pathname));
    await dashboard.open("queues/glazes?hours=3");
    await expect(dashboard.card("Load").getByRole("img", { name: /^Failed.*at most [1-9]/ })).toBeVisible();
    await expect(page.getByRole("banner")).toContainText("Live");
    expect([asked.has("/api/v1/changes"), asked.has("/api/v1/events")]).toEqual([true, false]);
});

test("a view follows the node's events without its timer", async ({ dashboard, page, work }) => {
    await page.addInitScript(() => void Object.assign(window, { setInterval: () => 0 }));
    await dashboard.open("jobs?queue=tickers");
    await expect(page.getByRole("banner")).toContainText("Live");
    await expect(page.getByText("Loading…")).toHaveCount(0);
    // A replica may answer before it has the latest job, so more follow.
    const shownAfterAnother = () => work.enqueue("tickers").then(() => page.locator("tbody .id").count());
    await expect.poll(shownAfterAnother).toBeGreaterThan(1);
});

test("the keyboard reaches views, ids and dialogs, and gets its place back", async ({ dashboard, page, work }) => {
    const id = await work.enqueue("typists");
    await dashboard.open("cluster");
    await dashboard.shows("Node 1");
    const heading = page.getByRole("heading", { level: 1 });
    await page.keyboard.press("/");
    await expect(page.getByRole("combobox")).toBeFocused();
    await inspect(page, "search");
    await page.keyboard.press("ArrowDown");
    await page.keyboard.press("Enter");
    await expect(heading).toHaveText("Inbox");
    await page.keyboard.press("Control+k");
    await page.getByRole("combobox").pressSequentially(id);
    await page.keyboard.press("Enter");
    await expect(dashboard.state).toHaveText("ready");
    for (const key of ["Tab", "Tab", "Tab", "Enter"]) await page.keyboard.press(key);
    await expect(dashboard.dialog).toContainText(`Cancel ${id}?`);
    await expect(dashboard.button("Back", dashboard.dialog)).toBeFocused();
    await page.keyboard.press("Escape");
    await expect(dashboard.dialog).toHaveCount(0);
    await expect(dashboard.button("Cancel")).toBeFocused();
});

test("a phone has a menu, and the chosen theme is kept", async ({ dashboard, page }) => {
    await page.setViewportSize({ width: 390, height: 844 });
    await page.emulateMedia({ colorScheme: "light" });
    await dashboard.open("keys");
    await page.getByRole("button", { name: "Menu" }).click();
    await page.getByRole("navigation").getByRole("link", { name: "Cluster" }).click();
    await expect(page.getByRole("heading", { name: "Cluster" })).toBeVisible();
    await page.getByRole("button", { name: "Switch between dark and light" }).click();
    await page.reload();
    await expect(page.locator("html")).toHaveCSS("background-color", "rgb(13, 16, 23)");
});

test("what is absent and a node that is silent are told, and the view recovers", async ({
    dashboard,
    page,
    context,
}) => {
    dashboard.expected.push(/404.*j0-999999/, /net::ERR_/);
    await dashboard.open("jobs/j0-999999");
    await expect(page.getByRole("main").locator(".notice.bad")).toContainText(/job/i);
    await dashboard.open("cluster");
    await dashboard.shows("Node 1");
    await expect(page.getByRole("banner")).toContainText("Live");
    await context.setOffline(true);
    await expect(page.getByRole("alert")).toContainText("This node does not answer.");
    await dashboard.shows("Node 1");
    await context.setOffline(false);
    await expect(page.getByText("This node does not answer.")).toHaveCount(0);
});

// These nodes share one process and cannot fail alone, so the troubles are written into their answers.
test("the overview names nodes that are down or lag, open breakers and late schedules", async ({
    dashboard,
    page,
    nodes,
}) => {
    await nodes.call("PUT", "/queues/ovens", {});
    await nodes.call("PUT", "/schedules/bake", { cron: "0 0 29 2 *", job: { queue: "ovens" } });
    const answer = (path: string, json: unknown) =>
        page.route(
            (url) => url.pathname === `/api/v1${path}`,
            (route) => route.fulfill({ json }),
        );
    const cluster = await nodes.call<ClusterStateAnswer>("GET", "/cluster");
    for (const node of cluster.nodes) node.state = node.id === 3 ? "down" : "up";
    for (const member of cluster.meta?.members ?? []) member.lag = member.node === 2 ? 5_000 : 0;
    await answer("/cluster", cluster);
    const queues = await nodes.call<QueueListAnswer>("GET", "/queues?consistency=linearizable");
    await answer("/queues", {
        ...queues,
        queues: queues.queues.filter(({ name }) => name === "ovens").map((queue) => ({ ...queue, breaker: "open" })),
    });
    const schedules = await nodes.call<ScheduleListAnswer>("GET", "/schedules?consistency=linearizable");
    for (const schedule of schedules.schedules)
        schedule.next_run_at = new Date(Date.parse(schedules.as_of) - 120_000).toISOString();
    await answer("/schedules", schedules);
    await dashboard.open("overview");
    for (const text of [
        "Node 3 is down",
        "Node 2 is 5,000 entries behind",
        "The breaker of ovens is open",
        "The schedule bake is 2 min late",
    ]) {
        await expect(dashboard.card("Needs attention")).toContainText(text);
    }
});

// Only a restore pauses a cluster, so that is written into the node's answer. The call to resume goes to the node.
test("a cluster that is paused since its restore is resumed", async ({ dashboard, page, nodes }) => {
    const cluster = await nodes.call<ClusterStateAnswer>("GET", "/cluster");
    await page.route(
        (url) => url.pathname === "/api/v1/cluster",
        (route) => route.fulfill({ json: { ...cluster, paused: true } }),
    );
    await dashboard.open("cluster");
    await dashboard.confirm("Resume");
    await dashboard.told("Resumed the cluster.");
});

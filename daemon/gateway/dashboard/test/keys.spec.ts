import { readFileSync } from "node:fs";
import type { MadeKeyAnswer } from "../src/api/schema";
import { type Dashboard, expect, test } from "./support/dashboard";
import { inspect } from "./support/inspect";

test.use({ group: "keys" });

test.beforeEach(({ dashboard }) => {
    dashboard.expected.push(/status of 40[13]/);
});

async function signIn(dashboard: Dashboard, key: string | null | undefined): Promise<void> {
    await dashboard.page.getByLabel("API key").fill(key ?? "");
    await dashboard.button("Sign in").click();
}

test("a key is asked for once, and goes nowhere but into the header", async ({ dashboard, page, nodes }) => {
    const calls: string[] = [];
    page.on("request", (request) => calls.push(request.url()));
    await nodes.text("PUT", "/artifacts/files/note.txt", "tea", "text/plain");
    await dashboard.open("artifacts?project=files");
    await expect(page.getByLabel("API key")).toBeVisible();
    await inspect(page, "sign in");
    await signIn(dashboard, "bravo_wrong");
    await dashboard.shows("That key is wrong");
    await signIn(dashboard, nodes.key);
    await dashboard.shows("note.txt");
    await page.reload();
    const [download] = await Promise.all([page.waitForEvent("download"), dashboard.button("Download").click()]);
    expect(readFileSync(await download.path(), "utf8")).toBe("tea");
    expect(calls.join() + (await page.evaluate(() => JSON.stringify(localStorage) + document.cookie))).not.toContain(
        nodes.key,
    );
    await dashboard.button("Sign out", await dashboard.navigation()).click();
    await expect(page.getByLabel("API key")).toBeVisible();
    expect(await page.evaluate(() => sessionStorage.length)).toBe(0);
});

test("an administrator creates a key, revokes it, and finds that in the audit log", async ({ dashboard, nodes }) => {
    await dashboard.open("keys");
    await signIn(dashboard, nodes.key);
    await dashboard.confirm("Create", { Name: "intern", "Expires after days": "30" });
    const headers = { authorization: `Bearer ${await dashboard.dialog.locator("pre").innerText()}` };
    const status = async () => (await fetch(`${nodes.url}/api/v1/queues`, { headers })).status;
    await expect.poll(status).toBe(200);
    await dashboard.button("Done", dashboard.dialog).click();
    await dashboard.confirm("Revoke", {}, dashboard.page.getByRole("row", { name: "intern" }));
    await expect.poll(status).toBe(401);
    await dashboard.open("audit");
    await expect(dashboard.row("key.revoke")).toContainText("ok");
});

test("a reader of one project sees that project, is offered nothing that it may not do, and is signed out when revoked", async ({
    dashboard,
    page,
    nodes,
    work,
}) => {
    const { id, key } = await nodes.call<MadeKeyAnswer>("POST", "/keys", {
        name: "guest",
        project_id: "shop",
        roles: ["read"],
    });
    const own = await work.enqueue("tills");
    await work.enqueue("tills", { project_id: "other" });
    const refused: string[] = [];
    page.on("response", (answer) => answer.status() === 403 && refused.push(answer.url()));
    await dashboard.open("queues/tills");
    await signIn(dashboard, key);
    await expect(dashboard.card("Jobs").getByRole("link", { name: /^j\d/ })).toHaveText([own]);
    await expect(dashboard.button("Purge")).toHaveCount(0);
    await dashboard.open(`jobs/${own}`);
    await expect(dashboard.state).toHaveText("ready");
    await expect(page.getByRole("main").getByRole("button", { name: /Cancel|Run again/ })).toHaveCount(0);
    const views = await dashboard.navigation();
    await expect(views).toContainText("read in shop");
    await expect(views.getByRole("link", { name: /Cluster|Workers|Keys|Audit/ })).toHaveCount(0);
    await views.getByRole("link", { name: "Jobs" }).click();
    await dashboard.open("cluster");
    await dashboard.shows("This key may not see that.");
    expect(refused).toEqual([]);
    await nodes.call("DELETE", `/keys/${id}`);
    await dashboard.shows("That key is wrong, expired or revoked.");
});

test("who may enqueue and read cancels jobs, and cannot pause their queue", async ({ dashboard, nodes, work }) => {
    const { key } = await nodes.call<MadeKeyAnswer>("POST", "/keys", { name: "clerk", roles: ["enqueue", "read"] });
    const id = await work.enqueue("counters");
    await dashboard.open("queues/counters");
    await signIn(dashboard, key);
    await expect(dashboard.page.locator(".page-head").getByRole("button")).toHaveText(["Enqueue"]);
    await dashboard.open(`jobs/${id}`);
    await dashboard.confirm("Cancel");
    await expect(dashboard.state).toHaveText("cancelled");
});

// It is the last test at these nodes, so that no other one meets the change of leaders.
test("an administrator moves the lead of a partition", async ({ dashboard, nodes }) => {
    await dashboard.open("cluster");
    await signIn(dashboard, nodes.key);
    await dashboard.button("Transfer", dashboard.row("Partition 1")).click();
    await dashboard.dialog.getByLabel("To node").selectOption({ index: 1 });
    const to = await dashboard.dialog.getByLabel("To node").locator("option:checked").innerText();
    await dashboard.button("Transfer", dashboard.dialog).click();
    await dashboard.told(`Node ${to} leads partition 1.`);
    await expect(dashboard.row("Partition 1").locator("[data-label=Leader]")).toHaveText(`Node ${to}`);
    await expect(dashboard.row("Partition 1").locator("[data-label='Largest lag']")).toHaveText("0");
    await dashboard.open("audit");
    await expect(dashboard.row("cluster.transfer")).toContainText("ok");
});

import type { ScheduleAnswer, TaskAnswer, WorkflowAnswer } from "../src/api/schema";
import { expect, test } from "./support/dashboard";
import { inspect } from "./support/inspect";

test("a workflow that hangs deep inside is explained, and mended from the overview within three clicks", async ({
    dashboard,
    page,
    nodes,
    work,
}) => {
    await nodes.call("POST", "/queues/presses/pause");
    const print = { id: "print", queue: "presses", foreach: ["north"] };
    const id = await work.start("Morning paper", { tasks: [{ id: "edition", workflow: { tasks: [print] } }] });
    // It is not among the latest ones.
    for (let later = 0; later < 8; later++) await work.start("Flyer", { tasks: [{ id: "dry", timer_ms: 1 }] });
    await dashboard.open("overview");
    await dashboard
        .card("Needs attention")
        .getByRole("link", { name: /^Morning paper/ })
        .click();
    await dashboard.shows("print waits: queue presses is paused");
    await page.getByRole("link", { name: id, exact: true }).click();
    await dashboard.shows("edition waits: queue presses is paused");
    await expect(dashboard.card("Graph")).toContainText("Held by a pause");
    await inspect(page, "hanging workflow");
    await dashboard.button("Resume the queue").click();
    await dashboard.told("Resumed presses.");
    await work.succeed("presses");
    await expect(dashboard.state).toHaveText("succeeded");
});

test("a workflow that waits for an approval is approved in its own view", async ({ dashboard, work }) => {
    const id = await work.start("Expenses", { tasks: [{ id: "sign", approval: true }] });
    await dashboard.open(`workflows/${id}`);
    await dashboard.shows("sign waits for an approval.");
    await dashboard.button("Approve").click();
    await expect(dashboard.state).toHaveText("succeeded");
});

test("a workflow is retried from a task that had succeeded", async ({ dashboard, work }) => {
    const tasks = [
        { id: "weigh", queue: "scales" },
        { id: "stamp", queue: "stamps", depends_on: ["weigh"], input: "{{ tasks.weigh.result }}" },
    ];
    const id = await work.start("Parcel", { tasks });
    await work.succeed("scales", "-1 kg");
    await work.fail("stamps", "no such weight");
    await dashboard.open(`workflows/${id}?task=weigh`);
    await dashboard.confirm("Retry from here");
    await dashboard.told(`${id} runs again from weigh.`);
    await work.succeed("scales", "2 kg");
    await dashboard.open(`workflows/${id}?task=stamp`);
    await expect(dashboard.card("Task stamp")).toContainText("2 kg");
    await work.succeed("stamps");
    await expect(dashboard.state).toHaveText("succeeded");
});

test("a workflow is signalled, rejected, retried, paused, approved and cancelled", async ({
    dashboard,
    nodes,
    work,
}) => {
    const tasks = [
        { id: "pay", wait_signal: "paid" },
        { id: "check", approval: true, depends_on: ["pay"] },
        { id: "send", queue: "couriers", depends_on: ["check"] },
    ];
    const id = await work.start("Gift card", { tasks });
    await dashboard.open(`workflows/${id}`);
    await expect(dashboard.card("Graph").getByRole("link")).toHaveText([
        /Waits for the signal paid/,
        /After pay/,
        /After check/,
    ]);
    await dashboard.confirm("Send signal", { Value: '{"amount": 5}' });
    await dashboard.confirm("Reject");
    await expect(dashboard.state).toHaveText("failed");
    await expect(dashboard.card("Graph").getByRole("link")).toHaveClass([/good/, /bad/, /idle/]);
    expect((await nodes.call<TaskAnswer>("GET", `/workflows/${id}/tasks/pay`)).result).toEqual({ amount: 5 });
    await dashboard.button("Retry").click();
    await dashboard.button("Pause").click();
    await expect(dashboard.state).toHaveText("paused");
    await dashboard.button("Resume").click();
    await expect(dashboard.state).toHaveText("running");

    await dashboard.open("inbox");
    await dashboard.button("Approve", dashboard.row("Gift card")).click();
    await dashboard.told(`Approved check of ${id}.`);
    await dashboard.open(`workflows/${id}`);
    await expect(dashboard.card("Graph")).toContainText("No worker for its queue");
    await expect(dashboard.card("Tasks").getByRole("listitem").last()).toHaveText(/send.*no worker for its queue/);
    await dashboard.confirm("Cancel");
    await expect(dashboard.state).toHaveText("cancelled");
});

test("nobody asks why a workflow waits once it is shown as ended", async ({ dashboard, page, work }) => {
    // The reasons come between the render that shows the end and its effects. The action has outdated them by then.
    await page.addInitScript(() => {
        const realFetch = window.fetch.bind(window);
        const ended = new Promise<void>((resolve) => {
            new MutationObserver(() => {
                if (document.querySelector(".title .badge")?.textContent === "cancelled") resolve();
            }).observe(document, { subtree: true, childList: true, characterData: true });
        });
        const none = Object.assign(new Response(), { text: () => Promise.resolve('{"tasks": []}') });
        window.fetch = (address, init) =>
            typeof address === "string" && address.includes("/why") ? ended.then(() => none) : realFetch(address, init);
    });
    const asked: string[] = [];
    page.on("request", (request) => asked.push(new URL(request.url()).pathname));
    await dashboard.open(`workflows/${await work.start("Voucher", { tasks: [{ id: "pay", wait_signal: "paid" }] })}`);
    await dashboard.confirm("Cancel");
    await expect(dashboard.state).toHaveText("cancelled");
    await dashboard.open("inbox");
    await expect(page.getByRole("heading", { name: "Inbox" })).toBeVisible();
    expect(asked).not.toContain("/api/v1");
});

test("a graph has each task behind those that it depends on, at both widths", async ({ dashboard, page, work }) => {
    const after = { d: ["a", "c"], c: ["b"], b: ["a"], a: [], e: ["a"] };
    const tasks = Object.entries(after).map(([id, depends_on]) => ({ id, depends_on, wait_signal: id }));
    await dashboard.open(`workflows/${await work.start("Shape", { tasks })}`);
    const order = (axis: "x" | "y") =>
        page.locator(".node").evaluateAll((boxes, axis) => {
            const places = boxes.map((box) => ({
                id: box.textContent.charAt(0),
                at: box.getBoundingClientRect()[axis],
            }));
            return [...new Set(places.map(({ at }) => at))]
                .sort((a, b) => a - b)
                .map((layer) =>
                    places
                        .filter(({ at }) => at === layer)
                        .map(({ id }) => id)
                        .sort()
                        .join(""),
                );
        }, axis);
    await page.setViewportSize({ width: 1280, height: 800 });
    await expect.poll(() => order("x")).toEqual(["a", "be", "c", "d"]);
    await page.setViewportSize({ width: 390, height: 844 });
    await expect.poll(() => order("y")).toEqual(["a", "be", "c", "d"]);
});

test("a template is previewed and started by its form", async ({ dashboard, page, nodes }) => {
    const properties = {
        who: { type: "string", title: "Who", pattern: "^[A-Z]" },
        times: { type: "integer", default: 2 },
    };
    await nodes.call("PUT", "/templates/greeting", {
        parameters: { type: "object", required: ["who"], properties },
        tasks: [{ id: "greet", queue: "greetings" }],
    });
    await dashboard.open("templates/greeting");
    await page.getByLabel("Who").fill("ann");
    await dashboard.button("Preview").click();
    await expect(dashboard.card("Preview").locator(".notice.bad")).toContainText("who");
    await page.getByLabel("Who").fill("Ann");
    await dashboard.button("Preview").click();
    await expect(dashboard.card("Preview")).toContainText(/It would start.*"times": 2/s);
    await dashboard.button("Start").click();
    await expect(dashboard.state).toHaveText("running");
    const id = page.url().split("/").at(-1) ?? "";
    expect(await nodes.call<WorkflowAnswer>("GET", `/workflows/${id}`)).toMatchObject({
        template: "greeting",
        input: { who: "Ann", times: 2 },
    });
});

test("schedules of jobs and of workflows are run now, backfilled, paused and deleted", async ({
    dashboard,
    page,
    nodes,
}) => {
    dashboard.expected.push(/404.*schedules\/audit/);
    await nodes.call("PUT", "/schedules/count", {
        cron: "0 0 29 2 *",
        job: { queue: "counts", payload: "all shelves" },
    });
    await nodes.call("PUT", "/schedules/audit", {
        cron: "0 0 29 2 *",
        workflow: { name: "Leap audit", tasks: [{ id: "look", queue: "counts" }] },
    });
    await dashboard.open("schedules/count");
    await dashboard.confirm("Run now");
    await expect(dashboard.row("manual")).toContainText("ready");
    await dashboard.confirm("Backfill", { From: "2020-01-01T00:00", To: "2021-01-01T00:00" });
    await dashboard.told("Started 1 run.");
    await dashboard.confirm("Backfill", { From: "2016-01-01T00:00", To: "2025-01-01T00:00" });
    await dashboard.told("Started 2 runs. 1 tick had one already.");
    await expect(dashboard.row("backfill")).toHaveText([/29 Feb 2024/, /29 Feb 2016/, /29 Feb 2020/]);
    await inspect(page, "schedule with history");
    await dashboard.row("manual").getByRole("link").click();
    await expect(dashboard.card("Payload")).toContainText("all shelves");
    await dashboard.open("schedules/audit");
    await dashboard.confirm("Run now");
    await dashboard.row("running").getByRole("link").click();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText("Leap audit");

    const schedule = () => nodes.call<ScheduleAnswer>("GET", "/schedules/audit");
    await page.goBack();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText("audit");
    await dashboard.button("Pause").click();
    await expect.poll(schedule).toMatchObject({ paused: true });
    await dashboard.button("Resume").click();
    await expect.poll(schedule).toMatchObject({ paused: false });
    await dashboard.confirm("Delete");
    await dashboard.told("Deleted audit.");
    await expect(schedule()).rejects.toThrow("not_found");
});

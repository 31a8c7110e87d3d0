import type { ScheduleAnswer, TaskAnswer, WorkflowAnswer } from "../src/api/schema";
import { expect, test } from "./support/dashboard";

test("a workflow that hangs is explained, and mended from the overview in three clicks", async ({
    dashboard,
    page,
    nodes,
    work,
}) => {
    await nodes.call("PUT", "/queues/presses", {});
    await nodes.call("POST", "/queues/presses/pause");
    await work.start("Morning paper", { tasks: [{ id: "print", queue: "presses" }] });
    await dashboard.open("overview");
    await dashboard.card("Latest workflows").getByRole("link", { name: "Morning paper" }).click();
    await expect(dashboard.card("Graph")).toContainText("Held by a pause");
    await page.getByRole("link", { name: "Open its queue" }).click();
    await dashboard.button("Resume").click();
    await dashboard.told("Resumed presses.");
    await page.goBack();
    await work.succeed("presses");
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
    await dashboard.confirm("Cancel");
    await expect(dashboard.state).toHaveText("cancelled");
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
    await dashboard.button("Start").click();
    await expect(dashboard.state).toHaveText("running");
    const id = page.url().split("/").at(-1) ?? "";
    expect(await nodes.call<WorkflowAnswer>("GET", `/workflows/${id}`)).toMatchObject({
        template: "greeting",
        input: { who: "Ann", times: 2 },
    });
});

test("schedules of jobs and of workflows are run now, paused and deleted", async ({ dashboard, page, nodes }) => {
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
    await expect(dashboard.card("Payload")).toContainText("all shelves");
    await dashboard.open("schedules/audit");
    await dashboard.confirm("Run now");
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

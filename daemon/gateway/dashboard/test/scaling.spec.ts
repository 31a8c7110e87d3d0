import type { ScalingAnswer } from "../src/api/schema";
import { expect, test } from "./support/dashboard";
import { inspect } from "./support/inspect";

/** What the median does right where the latest event's shade begins, and where it ends. */
function stepsAtShade(chart: Element): string[] {
    const { x = 0, width = 0 } = [...chart.querySelectorAll("rect")].at(-1)?.getBBox() ?? {};
    const median = Array.from(chart.querySelector<SVGPolylineElement>(".busy polyline.dashed")?.points ?? []);
    return [x, x + width].map((edge) => {
        const ys = median.filter((point) => Math.abs(point.x - edge) < 0.2).map(({ y }) => y);
        const rise = (ys[0] ?? 0) - (ys.at(-1) ?? 0);
        return rise > 0 ? "up" : rise < 0 ? "down" : "nothing";
    });
}

/** How many points of the median lie before the mark of the present. */
function pastPoints(chart: Element): number {
    const now = Number(chart.querySelector(".now line")?.getAttribute("x1"));
    const median = Array.from(chart.querySelector<SVGPolylineElement>(".busy polyline.dashed")?.points ?? []);
    return median.filter(({ x }) => x < now).length;
}

test("a policy is set, and the decision that follows is listed", async ({ dashboard, nodes }) => {
    await nodes.call("PUT", "/scaling/painters", { min: 1, max: 9 });
    await dashboard.open("scaling/painters");
    await dashboard.confirm("Set policy", { "At least": "4" });
    await expect(dashboard.card("Decisions").locator("[data-label=Needed]").first()).toHaveText("4");
    await expect(dashboard.card("Decisions").locator("[data-label=Why]").first()).toContainText(/4 and 9|4 agents/);
    expect(await nodes.call<ScalingAnswer>("GET", "/scaling/painters")).toMatchObject({ min: 4, max: 9 });
    await dashboard.page.reload();
    await expect(dashboard.card("Decisions").locator(".legend")).toContainText("Needed 4");
});

test("an event is announced, shaded in the forecast and withdrawn, and one that is over has its score", async ({
    dashboard,
    page,
    nodes,
}) => {
    dashboard.expected.push(/status of 400/);
    const soon = (ms: number) => new Date(Date.now() + ms).toISOString();
    const inMinutes = (minutes: number) => soon(minutes * 60_000).slice(0, 16);
    await nodes.call("PUT", "/scaling/ushers", { min: 1, max: 20 });
    await nodes.call("PUT", "/scaling/ushers/history", {
        arrivals: Array(600).fill(20),
        tick_ms: 2_000,
        service_ms: 300,
    });
    await nodes.call("PUT", "/scaling/ushers/events/rehearsal", { from: soon(0), until: soon(8_000), factor: 2 });
    await dashboard.open("scaling/ushers");
    await dashboard.confirm("Announce", {
        Name: "premiere",
        From: inMinutes(6),
        Until: inMinutes(4),
        "Times the usual jobs": "3",
    });
    await expect(dashboard.dialog.getByRole("alert")).toContainText("until");
    await inspect(page, "announce");
    await dashboard.dialog.getByLabel("Until").fill(inMinutes(9));
    await dashboard.button("Announce", dashboard.dialog).click();
    await expect(dashboard.row("premiere")).toContainText("announced");
    await expect(dashboard.card("Load and forecast").locator(".legend")).toContainText("premiere, 3 ×");
    await expect.poll(() => dashboard.card("Load and forecast").evaluate(stepsAtShade)).toEqual(["up", "down"]);
    await expect(dashboard.row("rehearsal")).toContainText(/over.*0 jobs came/);
    await inspect(page, "events");
    await dashboard.confirm("Withdraw", {}, dashboard.row("premiere"));
    await expect(dashboard.card("Load and forecast")).not.toContainText("premiere");
    expect((await nodes.call<ScalingAnswer>("GET", "/scaling/ushers")).events).toEqual([]);
    await dashboard.confirm("Forget", {}, dashboard.row("rehearsal"));
    await dashboard.shows("None is announced.");
});

test("the band that was forecast stays in the chart when its time has come", async ({ dashboard, page, nodes }, {
    project,
}) => {
    test.skip(project.name === "phone", "it has no action, and is inspected at both widths");
    await nodes.call("PUT", "/scaling/porters", { min: 1, max: 20 });
    await nodes.call("PUT", "/scaling/porters/history", {
        arrivals: Array(60).fill(20),
        tick_ms: 2_000,
        service_ms: 300,
    });
    await dashboard.open("scaling/porters");
    // A forecast is for when a new agent would be ready, which is up to a minute away.
    await expect
        .poll(() => dashboard.card("Load and forecast").evaluate(pastPoints), { timeout: 180_000 })
        .toBeGreaterThan(1);
    await inspect(page, "forecast against what came");
});

import type { Locator } from "@playwright/test";
import type { ChildrenAnswer, WorkflowStatusAnswer } from "../src/api/schema";
import { expect, test } from "./support/dashboard";
import { inspect } from "./support/inspect";

/** The names in a graph, those that are side by side in one list. */
function stages(graph: Locator): Promise<string[][]> {
    return graph
        .locator(".layer")
        .evaluateAll((layers) =>
            layers.map((layer) => [...layer.querySelectorAll("strong")].map((name) => name.textContent).sort()),
        );
}

test("a run's graph grows with it, has side by side what overlapped, and says why each part waits", async ({
    dashboard,
    page,
    nodes,
    work,
}, { project }) => {
    const [reports, sections, prints] = [
        `reports-${project.name}`,
        `sections-${project.name}`,
        `prints-${project.name}`,
    ];
    const graph = dashboard.card("Graph");
    const node = (name: string) => graph.locator(".node").filter({ has: page.getByText(name, { exact: true }) });
    const id = await work.enqueue(reports);
    const lease = await work.lease(reports);
    await dashboard.open(`jobs/${id}`);
    await expect(dashboard.state).toHaveText("leased");
    await expect(graph).toHaveCount(0);

    await work.note(lease, [{ key: "plan:0123456789abcdef", value: 1, took_ms: 900 }]);
    // The next two steps say that they took less than this pause.
    await page.waitForTimeout(100);
    await work.note(lease, [
        { key: "search", value: 2, took_ms: 50 },
        { key: "fetch", error: "no route", took_ms: 30 },
    ]);
    await work.note(lease, [{ key: "charge", began: true }]);
    await work.note(lease, [{ key: "~look#1" }]);
    await expect.poll(() => stages(graph)).toEqual([["plan:0123"], ["fetch", "search"], ["Now", "charge"]]);
    await expect(node("fetch")).toHaveClass(/bad/);
    await expect(node("charge")).toHaveClass(/busy/);
    await work.note(lease, [{ key: "charge", value: 3, took_ms: 0 }]);
    await expect(node("charge")).toHaveClass(/good/);

    const { lease_token } = lease;
    const { jobs } = await nodes.call<ChildrenAnswer>("POST", `/jobs/${id}/children`, {
        lease_token,
        jobs: [{ key: "section", job: { queue: sections, project_id: "shop" } }],
    });
    const print = await nodes.call<WorkflowStatusAnswer>("POST", `/jobs/${id}/workflows`, {
        lease_token,
        key: "print",
        workflow: { name: "Print", project_id: "shop", tasks: [{ id: "press", queue: prints }] },
    });
    const section = jobs[0]?.id ?? "";
    // The journal knows nothing of them yet.
    await expect.poll(async () => (await stages(graph)).slice(3)).toEqual([["Now", "print", "section"]]);
    const waits = [
        { key: "section", child: true },
        { key: "ask:publish", signal: "publish", question: { title: "Publish it?" } },
    ];
    await nodes.call("POST", "/jobs/park", { parks: [{ ...lease, waits }] });
    await expect
        .poll(async () => (await stages(graph)).slice(2))
        .toEqual([["charge"], ["print", "publish", "section"]]);
    await expect(node("publish")).toContainText("Waits for an answer");
    await expect(node("section")).toContainText("No worker for its queue");
    await expect(node("section")).toHaveClass(/warn/);
    await expect(node("print")).toContainText("No worker for its queue");
    await expect(node("print")).toHaveAttribute("href", `#/workflows/${print.id}`);
    if (project.name === "desktop") await inspect(page, "run");

    await work.succeed(sections);
    await expect(node("section")).toContainText(`Done · ${section}`);
    const again = await work.lease(reports);
    const later = [
        { key: "payment", signal: "paid", delay_ms: 7_200_000 },
        { key: "pause", delay_ms: 600_000 },
    ];
    await nodes.call("POST", "/jobs/park", { parks: [{ ...again, waits: later }] });
    await expect(node("payment")).toContainText('Waits for the signal "paid"; gives up in');
    await expect(node("pause")).toContainText("Goes on in");
    await expect(node("print")).toContainText("No worker for its queue");
    await expect(node("publish")).toHaveCount(0);
    await expect(node("Now")).toHaveCount(0);
    if (project.name === "desktop") await inspect(page, "run with waits");

    await graph.getByRole("group").focus();
    await page.keyboard.press("Tab");
    await expect(node("section")).toBeFocused();
    await page.keyboard.press("Enter");
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(section);
    await expect(graph).toHaveCount(0);
});

test("a run's graph has more children than a page, one that it gave up on, and the link of one that it noted", async ({
    dashboard,
    nodes,
    work,
}, { project }) => {
    test.skip(project.name === "phone", "the width makes no difference");
    const graph = dashboard.card("Graph");
    const id = await work.enqueue("fans");
    const lease = await work.lease("fans");
    const spawn = async (queue: string, keys: string[]) => {
        const jobs = keys.map((key) => ({ key, job: { queue, project_id: "shop" } }));
        const body = { lease_token: lease.lease_token, jobs };
        return (await nodes.call<ChildrenAnswer>("POST", `/jobs/${id}/children`, body)).jobs[0]?.id ?? "";
    };
    const quick = await spawn("quick", ["quick"]);
    await work.note(lease, [{ key: "~children:1:a", value: { quick, stray: "no id" } }]);
    await work.succeed("quick");
    const slow = await spawn("blades", ["slow"]);
    await nodes.call("POST", "/jobs/park", {
        parks: [{ ...lease, waits: [{ key: "slow", child: true, delay_ms: 0 }] }],
    });
    await dashboard.open(`jobs/${id}`);
    await expect(graph).toContainText(`Done · ${quick}`);
    await expect(graph).toContainText(`Timed out · ${slow}`);
    await expect(graph).toContainText(`No worker for its queue · ${slow}`);
    await expect(graph).not.toContainText("stray");

    await spawn(
        "blades",
        Array.from({ length: 1_000 }, (_, index) => `blade ${index}`),
    );
    // Of these and the run itself, two are drawn.
    await expect(graph).toContainText("999 open");
    await expect(graph).toContainText(`No worker for its queue · ${slow}`);
});

test("the graph of a long run shows its end, reads only what is new, and forgets what a retry drops", async ({
    dashboard,
    page,
    nodes,
    work,
}, { project }) => {
    const queue = `crawls-${project.name}`;
    const graph = dashboard.card("Graph");
    const id = await work.enqueue(queue);
    const lease = await work.lease(queue);
    const note = async (keys: string[]) => {
        // No two calls shall have the same millisecond.
        await page.waitForTimeout(5);
        // With these values the journal has several pages.
        await work.note(
            lease,
            keys.map((key) => ({ key, [key === "c 700" ? "error" : "value"]: "x ".repeat(150) })),
        );
    };
    const thousand = (name: string) => Array.from({ length: 1_000 }, (_, index) => `${name} ${index}`);
    await note(thousand("a"));
    await note(thousand("b"));
    for (let step = 1; step <= 9; step++) await note([`step ${step}`]);
    await note(thousand("c"));
    await dashboard.open(`jobs/${id}`);
    await expect(graph).toContainText("Left out: 2,003 before these.");
    expect((await stages(graph)).slice(-3)).toEqual([["step 9"], ["998 more", "c 0", "c 700"], ["Now"]]);
    if (project.name === "desktop") await inspect(page, "long run");

    const reads: string[] = [];
    page.on("request", (request) => reads.push(...(/journal\?after=(\d+)/.exec(request.url())?.slice(1) ?? [])));
    await note(["last"]);
    await expect(graph.getByText("last", { exact: true })).toBeVisible();
    expect(Math.min(...reads.map(Number))).toBe(3_008);

    await graph.getByRole("link", { name: "Show more" }).press("Enter");
    await expect(graph).toContainText("Left out: 1,000 before these.");
    await expect(graph.locator(".node")).toHaveCount(111);
    // So many in a row lead downward at both widths, and stay in sight beside the broad stages.
    for (let step = 10; step <= 59; step++) await note([`step ${step}`]);
    await page.reload();
    await expect(graph.getByText("step 59")).toBeVisible();
    await graph.getByRole("group").evaluate((frame) => frame.scrollIntoView({ block: "end" }));
    await expect(graph.getByText("step 59")).toBeInViewport();
    await graph.getByRole("link", { name: "Show less" }).press("Enter");

    await work.nack(lease, "out of memory");
    await nodes.call("POST", `/jobs/${id}/retry`, { from: "step 2" });
    await expect.poll(async () => (await stages(graph)).slice(2)).toEqual([["step 1"], ["Now"]]);
});

/** The fixtures of all tests: three nodes, and a page whose console must stay clean. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test as base, expect, type Locator, type Page } from "@playwright/test";
import { inspectDialog } from "./inspect";
import { Nodes } from "./nodes";
import { Work } from "./work";

export { expect };

/** The dashboard, as its user sees it. */
export class Dashboard {
    /** The browser logs each refusal as an error. These are no fault of the page, and depend on timing. */
    readonly expected = [
        // The cluster changes leaders, or the machine its network interfaces.
        /status of (429|503|504)|ERR_NETWORK_CHANGED/,
        // A type of agents has no history yet.
        /status of 404.*\/scaling\/.*\/history$/,
    ];

    constructor(
        readonly page: Page,
        private readonly url: string,
    ) {}

    async open(view: string): Promise<void> {
        await this.page.goto(`${this.url}/#/${view}`);
    }

    /** The list of views, which a phone has behind its menu. */
    async navigation(): Promise<Locator> {
        const menu = this.page.getByRole("button", { name: "Menu", expanded: false });
        if (await menu.isVisible()) await menu.click();
        return this.page.getByRole("navigation");
    }

    card(title: string): Locator {
        return this.page.getByRole("region", { name: title, exact: true });
    }

    row(text: string): Locator {
        return this.page.locator("tbody tr").filter({ has: this.page.getByText(text, { exact: true }) });
    }

    /** The state beside the view's heading. */
    get state(): Locator {
        return this.page.locator(".title .badge");
    }

    get dialog(): Locator {
        return this.page.getByRole("dialog");
    }

    button(name: string, within = this.page.getByRole("main")): Locator {
        return within.getByRole("button", { name, exact: true });
    }

    /** Presses a button that asks first, fills in its form and confirms. */
    async confirm(name: string, values: Record<string, string> = {}, within?: Locator): Promise<void> {
        await this.button(name, within).click();
        for (const [label, value] of Object.entries(values))
            await this.dialog.getByLabel(new RegExp(`^${label}$`)).fill(value);
        await inspectDialog(this.page, name);
        await this.button(name, this.dialog).click();
    }

    async told(text: string | RegExp): Promise<void> {
        await expect(this.page.getByRole("status")).toContainText(text);
    }

    async shows(text: string | RegExp): Promise<void> {
        await expect(this.page.getByRole("main")).toContainText(text);
    }
}

/** Gives the browser the files of a folder in place of the node's, with the node's own headers. */
async function serveFrom(folder: string, page: Page): Promise<void> {
    await page.route(/:\d+\/(dashboard\.(js|css))?$/, async (route) => {
        const name = new URL(route.request().url()).pathname.slice(1) || "index.html";
        const headers = (await route.fetch({ headers: { "accept-encoding": "identity" } })).headers();
        delete headers["content-length"];
        await route.fulfill({ headers, body: readFileSync(join(folder, name)) });
    });
}

export const test = base.extend<{ dashboard: Dashboard; work: Work }, { nodes: Nodes; group: string }>({
    // Tests of one group share their nodes. Those of the group `keys` require a key.
    group: ["actions", { scope: "worker", option: true }],
    nodes: [
        async ({ group }, use) => {
            const nodes = await Nodes.start(3, group === "keys");
            await use(nodes);
            await nodes.stop();
        },
        { scope: "worker", timeout: 180_000 },
    ],
    work: ({ nodes }, use) => use(new Work(nodes)),
    dashboard: async ({ page, nodes }, use) => {
        if (process.env.BRAVO_DASHBOARD_DIR) await serveFrom(process.env.BRAVO_DASHBOARD_DIR, page);
        const dashboard = new Dashboard(page, nodes.url);
        const errors: string[] = [];
        page.on("pageerror", (error) => errors.push(error.stack ?? error.message));
        page.on("console", (message) => {
            if (message.type() === "error") errors.push(`${message.text()} at ${message.location().url}`);
        });
        await use(dashboard);
        expect(errors.filter((error) => !dashboard.expected.some((pattern) => pattern.test(error)))).toEqual([]);
    },
});

/** What must hold of whatever the page shows: WCAG AA as far as axe-core can tell, and no text that is cut. */
import { expect, type Page } from "@playwright/test";
import axe from "axe-core";

const LOOKS = [
    { width: 1280, height: 800, colorScheme: "light" },
    { width: 390, height: 844, colorScheme: "dark" },
] as const;

/** Inspects the page wide and light, and narrow and dark. `BRAVO_SCREENSHOTS` keeps a picture of each. */
export async function inspect(page: Page, name: string): Promise<void> {
    await loadAxe(page);
    const before = page.viewportSize() ?? LOOKS[0];
    for (const { colorScheme, ...size } of LOOKS) {
        await page.setViewportSize(size);
        await page.emulateMedia({ colorScheme });
        // Charts follow a new width a frame later.
        await expect
            .poll(() => page.evaluate(cutTexts), {
                message: `${name} at ${size.width} px`,
                intervals: [50, 200, 1_000],
            })
            .toEqual([]);
        if (process.env.BRAVO_SCREENSHOTS) {
            await page.screenshot({
                path: `${process.env.BRAVO_SCREENSHOTS}/${name.replace(/\W+/g, "-")}-${size.width}.png`,
                fullPage: true,
            });
        }
        expect(await page.evaluate(violations, "html"), `${name} at ${size.width} px`).toEqual([]);
    }
    await page.setViewportSize(before);
}

/** Inspects the open dialog at the present width: tests of actions run at both. */
export async function inspectDialog(page: Page, name: string): Promise<void> {
    await expect(page.getByRole("dialog")).toBeVisible();
    await loadAxe(page);
    await expect.poll(() => page.evaluate(cutTexts), { message: name }).toEqual([]);
    expect(await page.evaluate(violations, "dialog"), name).toEqual([]);
}

/** The content policy lets no script into the page, but does not bind the debugger. */
async function loadAxe(page: Page): Promise<void> {
    if (await page.evaluate(() => !("axe" in window))) await page.evaluate(axe.source);
}

async function violations(within: string): Promise<string[]> {
    // Whatever is scrolled under the bar at the top would count as too small to hit.
    scrollTo(0, 0);
    const runOnly = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"];
    const found = await (window as unknown as { axe: typeof axe }).axe.run(within, {
        runOnly,
        preload: false,
        resultTypes: ["violations"],
    });
    return found.violations.flatMap(({ id, nodes }) =>
        nodes.map((node) => `${id}: ${node.html} ${node.failureSummary ?? ""}`),
    );
}

/** Texts that reach beyond the screen or their box. A graph may be scrolled, but its nodes must hold their texts. */
function cutTexts(): string[] {
    const cut = document.documentElement.scrollWidth > innerWidth ? ["the page scrolls sideways"] : [];
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    for (let text = texts.nextNode(); text; text = texts.nextNode()) {
        const holder = text.parentElement;
        if (!holder?.checkVisibility() || !text.textContent?.trim()) continue;
        const range = document.createRange();
        range.selectNodeContents(text);
        const own = range.getBoundingClientRect();
        const box = (
            holder.closest(".node, td, th, button, pre, .stat, .notice, .card, dialog, header, nav") ?? document.body
        ).getBoundingClientRect();
        if (own.width && (own.left < box.left - 1 || own.right > box.right + 1)) cut.push(text.textContent);
    }
    return cut;
}

import { test } from "./support/dashboard";
import { openShop } from "./support/shop";

// The pictures need nodes on which no other test has left anything.
test.use({ group: "pictures" });

// Unless the manual is renewed, they go among the results, and their charts are short.
const renews = Boolean(process.env.BRAVO_UPDATE_DOCS);
const folder = renews ? (process.env.BRAVO_PICTURES ?? ".") : "results";

test("the manual's pictures are taken", async ({ dashboard, page, nodes, work }) => {
    const shop = await openShop(nodes);
    const picture = (name: string) => page.screenshot({ path: `${folder}/${name}.png` });
    await dashboard.open("overview");
    // The charts need some load to show.
    for (let second = 0; second < (renews ? 60 : 2); second++) {
        const jobs = Array.from({ length: Math.round(40 + 25 * Math.sin(second / 6)) }, () => ({
            queue: "thumbnails",
            project_id: "shop",
        }));
        await nodes.call("POST", "/jobs", { jobs });
        await work.succeedMany("thumbnails", 48);
        await page.waitForTimeout(900);
    }
    await picture("overview");
    await page.emulateMedia({ colorScheme: "dark" });
    await dashboard.open(`workflows/${shop.order}`);
    await dashboard.shows("No worker for its queue");
    await picture("workflow");
    await page.emulateMedia({ colorScheme: "light" });
    await page.setViewportSize({ width: 390, height: 720 });
    await dashboard.open("inbox");
    await dashboard.shows("Refund order 4698?");
    await picture("inbox");
});

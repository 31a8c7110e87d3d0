/** Lists that come in pages. */
import { search } from "../state/route";
import { get } from "./http";

/** All pages of the list at an address that has no query. */
export async function getPages<Page extends { next_cursor?: string | null }>(address: string): Promise<Page[]> {
    const pages: Page[] = [];
    let cursor: string | null | undefined;
    do {
        const page = await get<Page>(address + search({ limit: 1_000, cursor }));
        pages.push(page);
        cursor = page.next_cursor;
    } while (cursor);
    return pages;
}

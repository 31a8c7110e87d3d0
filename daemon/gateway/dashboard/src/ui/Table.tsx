import type { ComponentChildren as Children } from "preact";
import { hrefWith, route } from "../state/route";
import { Empty } from "./layout";

interface Props<T> {
    rows: T[];
    /** Tells a row from the others, so that it keeps the focus when the table changes. */
    id: (row: T) => string | number;
    /** The cells by their headings. */
    columns: Record<string, (row: T) => Children>;
    /** The headings of the columns with numbers. */
    numbers?: string[];
    empty: Children;
}

/** On a narrow screen each row becomes a block with its own headings, so that nothing is out of sight. */
export function Table<T>({ rows, id, columns, numbers = [], empty }: Props<T>) {
    if (!rows.length) return <Empty>{empty}</Empty>;
    const kind = (name: string) => (numbers.includes(name) ? "number" : name === "Actions" ? "row-actions" : undefined);
    const cell = (name: string, content: Children) => (
        <td key={name} class={kind(name)} data-label={name} data-empty={content == null || content === "" || undefined}>
            {content}
        </td>
    );
    return (
        <div class="table">
            <table>
                <thead>
                    <tr>
                        {Object.keys(columns).map((name) => (
                            <th key={name} scope="col" class={kind(name)}>
                                {name}
                            </th>
                        ))}
                    </tr>
                </thead>
                <tbody>
                    {rows.map((row) => (
                        <tr key={id(row)}>{Object.entries(columns).map(([name, show]) => cell(name, show(row)))}</tr>
                    ))}
                </tbody>
            </table>
        </div>
    );
}

/** The cursor is part of the address, so the browser's Back leads to the page before. */
export function Pager({ next, name = "cursor" }: { next: string | null | undefined; name?: string }) {
    const cursor = route.value.query[name];
    if (!next && !cursor) return null;
    return (
        <div class="actions pager">
            {cursor && (
                <a class="button" href={hrefWith({ [name]: undefined })}>
                    First page
                </a>
            )}
            {next && (
                <a class="button" href={hrefWith({ [name]: next })}>
                    Next page
                </a>
            )}
        </div>
    );
}

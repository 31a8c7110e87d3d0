import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Tone } from "../ui/Badge";
import { count } from "../ui/format";
import { Icon } from "../ui/Icon";
import { Empty } from "../ui/layout";
import { type Dependent, layersOf, type Slot } from "./layers";
import { useWidth } from "./width";

export interface GraphNode extends Dependent {
    /** Shown in place of the id. */
    label?: string;
    tone: Tone;
    text: string;
    to?: string;
    isChosen?: boolean;
}

/** More than this cannot be read as a picture. */
const NODES_MAX = 200;
/** What a node needs with the gap beside it, in pixels. */
const NODE_WIDTH = 160;

/** Tasks and what they depend on. The browser places the boxes, so that any text fits; the edges follow them. */
export function Graph({ nodes, label = "Tasks and their dependencies" }: { nodes: GraphNode[]; label?: string }) {
    const [frame, width] = useWidth();
    const canvas = useRef<HTMLDivElement>(null);
    const [edges, setEdges] = useState("");
    const layers = nodes.length > NODES_MAX ? [] : layersOf(nodes);
    const breadth = Math.max(...layers.map((layer) => layer.filter((slot) => slot.id !== undefined).length));
    const isDownward = layers.length * NODE_WIDTH > width && breadth < layers.length;
    useLayoutEffect(() => {
        if (canvas.current) setEdges(edgesOf(canvas.current, layers.flat(), isDownward));
    });
    // Narrow layers are in the middle of the broadest, which may be out of sight.
    useLayoutEffect(() => {
        const { scrollWidth = 0 } = frame.current ?? {};
        if (isDownward && width && scrollWidth > 1.5 * width) frame.current?.scrollTo((scrollWidth - width) / 2, 0);
    }, [isDownward, breadth, width]);
    const byId = new Map(nodes.map((node) => [node.id, node]));
    return (
        <div class="graph" ref={frame} tabIndex={0} role="group" aria-label={label}>
            {nodes.length > NODES_MAX && (
                <Empty>
                    A graph is drawn of up to {NODES_MAX} tasks, and these are {count(nodes.length)}.
                </Empty>
            )}
            <div class={isDownward ? "canvas downward" : "canvas"} ref={canvas}>
                <svg class="edges" aria-hidden="true">
                    <path d={edges} />
                </svg>
                {layers.map((layer, index) => (
                    <div key={index} class="layer">
                        {layer.map(({ key, id }) => (
                            <Box key={key} slot={key} node={id === undefined ? undefined : byId.get(id)} />
                        ))}
                    </div>
                ))}
            </div>
        </div>
    );
}

function Box({ slot, node }: { slot: string; node?: GraphNode }) {
    if (!node) return <span class="gap" data-slot={slot} />;
    const Tag = node.to ? "a" : "div";
    return (
        <Tag
            class={`node ${node.tone}`}
            data-slot={slot}
            href={node.to}
            aria-current={node.isChosen ? true : undefined}
        >
            <strong>
                <Icon name={node.tone} />
                {node.label ?? node.id}
            </strong>{" "}
            <span>{node.text}</span>
        </Tag>
    );
}

/** The edges as one path, with an arrow's head at each node. */
function edgesOf(canvas: HTMLElement, slots: Slot[], isDownward: boolean): string {
    const boxes = new Map(
        [...canvas.querySelectorAll<HTMLElement>("[data-slot]")].map((box) => [box.dataset.slot, box]),
    );
    const point = (along: number, across: number) => (isDownward ? `${across},${along}` : `${along},${across}`);
    const extent = (box: HTMLElement | undefined) => {
        const { offsetLeft: x = 0, offsetTop: y = 0, offsetWidth: w = 0, offsetHeight: h = 0 } = box ?? {};
        return isDownward ? { start: y, end: y + h, middle: x + w / 2 } : { start: x, end: x + w, middle: y + h / 2 };
    };
    const edge = (from: string, slot: Slot) => {
        const [a, b] = [extent(boxes.get(from)), extent(boxes.get(slot.key))];
        // Edges bend between the layers only, where no box is.
        const leaves = extent(boxes.get(from)?.parentElement ?? undefined).end;
        const enters = extent(boxes.get(slot.key)?.parentElement ?? undefined).start - 5;
        const half = (leaves + enters) / 2;
        const curve = `M${point(a.end, a.middle)}L${point(leaves, a.middle)}C${point(half, a.middle)} ${point(half, b.middle)} ${point(enters, b.middle)}`;
        if (slot.id === undefined) return `${curve}L${point(b.end, b.middle)}`;
        const tip = point(b.start - 1, b.middle);
        return `${curve}L${tip}M${point(b.start - 5, b.middle - 3)}L${tip}L${point(b.start - 5, b.middle + 3)}`;
    };
    return slots.flatMap((slot) => slot.from.map((from) => edge(from, slot))).join("");
}

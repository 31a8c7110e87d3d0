/** Lays a graph without circles out in layers, so that all edges lead one way and few of them cross. */

export interface Dependent {
    id: string;
    dependsOn: string[];
}

/** A place in a layer: a node, or the gap through which the edges of an earlier node pass this layer. */
export interface Slot {
    key: string;
    id?: string;
    /** The keys of the slots in the layer before from which an edge comes. */
    from: string[];
}

export function layersOf(nodes: Dependent[]): Slot[][] {
    const byId = new Map(nodes.map((node) => [node.id, node]));
    const parents = (id: string) => (byId.get(id)?.dependsOn ?? []).filter((parent) => byId.has(parent));
    const depths = new Map<string, number>();
    const depth = (id: string): number => {
        if (!depths.has(id)) {
            // Noted first, so that a circle ends.
            depths.set(id, 0);
            depths.set(id, Math.max(0, ...parents(id).map((parent) => depth(parent) + 1)));
        }
        return depths.get(id) ?? 0;
    };
    const layers: Map<string, Slot>[] = [];
    const key = (id: string, layer: number) => `${layer} ${id}`;
    const put = (layer: number, slot: Slot) => (layers[layer] ??= new Map()).set(slot.key, slot);
    for (const { id } of nodes) {
        const own = depth(id);
        put(own, { key: key(id, own), id, from: parents(id).map((parent) => key(parent, own - 1)) });
        for (const parent of parents(id)) {
            for (let layer = depth(parent) + 1; layer < own; layer++) {
                put(layer, { key: key(parent, layer), from: [key(parent, layer - 1)] });
            }
        }
    }
    return untangled(layers.map((layer) => [...layer.values()]));
}

/** Sorts each layer by the mean place of what leads to its slots. Places count from the middle. */
function untangled(layers: Slot[][]): Slot[][] {
    const places = new Map<string, number>();
    const mean = ({ from }: Slot) => from.reduce((sum, key) => sum + (places.get(key) ?? 0), 0) / (from.length || 1);
    return layers.map((layer) => {
        // Among equals a gap goes to the outside, where its edges are in nobody's way.
        const rank = (slot: Slot) => mean(slot) + (slot.id !== undefined ? 0 : mean(slot) < 0 ? -0.01 : 0.01);
        const sorted = layer.toSorted((a, b) => rank(a) - rank(b));
        sorted.forEach((slot, place) => places.set(slot.key, place - (sorted.length - 1) / 2));
        return sorted;
    });
}

import { useLayoutEffect, useRef, useState } from "preact/hooks";

/** A reference for an element, and that element's width in pixels. */
export function useWidth() {
    const ref = useRef<HTMLDivElement>(null);
    const [width, setWidth] = useState(0);
    useLayoutEffect(() => {
        const measure = () => setWidth(ref.current?.clientWidth ?? 0);
        // What is drawn for a new width changes the height, which an observer must not do within its own frame.
        const observer = new ResizeObserver(() => requestAnimationFrame(measure));
        if (ref.current) observer.observe(ref.current);
        measure();
        return () => observer.disconnect();
    }, []);
    return [ref, width] as const;
}

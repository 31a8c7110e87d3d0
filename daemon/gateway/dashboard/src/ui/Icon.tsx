/** Icons are drawn in the page, since its content policy lets no image in. */

const PATHS = {
    overview: "M3 12h4l3-8 4 16 3-8h4",
    inbox: "M3 13l3-8h12l3 8v6H3zM3 13h5l1 3h6l1-3h5",
    queues: "M12 3l9 5-9 5-9-5zM3 12.5l9 5 9-5M3 16.5l9 5 9-5",
    jobs: "M9 6h12M9 12h12M9 18h12M4 6h.1M4 12h.1M4 18h.1",
    workflows: "M3 9h6v6H3zM16 3h5v5h-5zM16 16h5v5h-5zM9 12h3.5M16 5.5h-3.5v13H16",
    schedules: "M4 5h16v16H4zM4 10h16M8 3v4M16 3v4",
    templates: "M4 4h16v16H4zM4 10h16M10 10v10",
    artifacts: "M6 3h8l5 5v13H6zM14 3v5h5",
    webhooks: "M21 3L3 10l7 4 4 7zM10 14l5-5",
    workers: "M6 6h12v12H6zM10 10h4v4h-4zM9 3v3M15 3v3M9 18v3M15 18v3M3 9h3M3 15h3M18 9h3M18 15h3",
    scaling: "M3 17l6-6 4 4 8-8M15 7h6v6",
    cluster: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.1M8 17h.1",
    keys: "M4 16a4 4 0 1 0 8 0 4 4 0 1 0-8 0M11 13l9-9M16 8l3 3",
    audit: "M12 3l8 3v6c0 4-3 8-8 9-5-1-8-5-8-9V6zM9 12l2 2 4-4",
    search: "M4 11a7 7 0 1 0 14 0 7 7 0 1 0-14 0M16 16l5 5",
    theme: "M20 14A8.5 8.5 0 1 1 10 4a7 7 0 0 0 10 10z",
    copy: "M9 9h11v11H9zM5 15H4V4h11v1",
    menu: "M4 6h16M4 12h16M4 18h16",
    good: "M5 13l4 4L19 7",
    bad: "M6 6l12 12M18 6L6 18",
    warn: "M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0M12 7v5l3 2",
    busy: "M7 5l12 7-12 7z",
    idle: "M5 12a7 7 0 1 0 14 0 7 7 0 1 0-14 0",
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
    return (
        <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
            <path d={PATHS[name]} />
        </svg>
    );
}

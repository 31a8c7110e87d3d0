import { Icon } from "../ui/Icon";

const KEPT = "bravo-theme";
const root = document.documentElement;

// The system's choice counts until the viewer makes one.
root.style.colorScheme = localStorage.getItem(KEPT) ?? "";

function toggle(): void {
    const chosen = root.style.colorScheme;
    const isDark = chosen ? chosen === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    root.style.colorScheme = isDark ? "light" : "dark";
    localStorage.setItem(KEPT, root.style.colorScheme);
}

export function ThemeButton() {
    return (
        <button class="plain" aria-label="Switch between dark and light" onClick={toggle}>
            <Icon name="theme" />
        </button>
    );
}

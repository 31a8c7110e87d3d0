import { defineConfig } from "vite";

// A node serves one script and one style sheet under fixed names, and the page from `public` as it is.
export default defineConfig({
    build: {
        target: ["chrome123", "firefox124", "safari17.5"],
        cssCodeSplit: false,
        modulePreload: false,
        rolldownOptions: {
            input: "src/main.tsx",
            output: {
                format: "iife",
                entryFileNames: "dashboard.js",
                assetFileNames: "dashboard[extname]",
                postBanner:
                    "// Built from daemon/gateway/dashboard. Contains Preact: MIT licence, (c) 2015-present Jason Miller.",
            },
        },
    },
});

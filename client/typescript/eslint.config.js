import eslint from "@eslint/js";
import { defineConfig } from "eslint/config";
import tseslint from "typescript-eslint";

// typescript-eslint needs the API of TypeScript 6, so package.json installs that as `typescript`. The compiler, `tsc`, is
// that of `@typescript/native`.
export default defineConfig(
    { ignores: ["build", "dist", "eslint.config.js"] },
    eslint.configs.recommended,
    tseslint.configs.strictTypeChecked,
    tseslint.configs.stylisticTypeChecked,
    { languageOptions: { parserOptions: { projectService: true } } },
    {
        rules: {
            "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
            // The way to leave fields out of an object.
            "@typescript-eslint/no-unused-vars": ["error", { ignoreRestSiblings: true }],
        },
    },
    {
        // Its calls answer at once, and refuse as those over HTTP do.
        files: ["src/testing/memory.ts"],
        rules: { "@typescript-eslint/require-await": "off" },
    },
    {
        // node:test reports what these promises end with.
        files: ["test/**"],
        rules: { "@typescript-eslint/no-floating-promises": "off" },
    },
);

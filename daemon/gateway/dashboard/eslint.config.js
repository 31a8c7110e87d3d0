import eslint from "@eslint/js";
import { defineConfig } from "eslint/config";
import tseslint from "typescript-eslint";

// typescript-eslint needs the API of TypeScript 6, so package.json installs that as `typescript`. The compiler, `tsc`, is
// that of `@typescript/native`.
export default defineConfig(
    { ignores: ["dist", "results", "*.js", "src/api/schema.ts"] },
    eslint.configs.recommended,
    tseslint.configs.strictTypeChecked,
    tseslint.configs.stylisticTypeChecked,
    { languageOptions: { parserOptions: { projectService: true } } },
    {
        rules: {
            "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
            "@typescript-eslint/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true }],
            "no-restricted-syntax": [
                "error",
                {
                    selector: ":matches(Identifier, JSXIdentifier)[name=/(inner|outer|Adjacent)HTML$/i]",
                    message: "What users wrote enters the page as text only.",
                },
            ],
        },
    },
);

#!/usr/bin/env bash
# Holds the TypeScript library to its style and types, and tests it at nodes of its own. Needs Node 26 with npm, and the
# programs of a build in BRAVO_BIN, or target/debug. Works on a copy in the target folder, where its tools from npm stay.
set -euo pipefail
cd "$(dirname "$0")"
../../scripts/has-node.sh client/typescript || exit 0
target="$(realpath -m "${CARGO_TARGET_DIR:-../../target}")"
BRAVO_BIN="$(realpath "${BRAVO_BIN:-$target/debug}")"
BRAVO_RUNS="$(realpath ../../tests/runs)"
export BRAVO_BIN BRAVO_RUNS
copy="$target/typescript-library"
mkdir -p "$copy"
rm -rf "$copy/src" "$copy/test" "$copy/build" "$copy/dist"
cp -r src test ./*.js ./*.json "$copy"
# The examples of the README and of the manual are held to the same, and run by tests.
examples() { sed -n '/^```ts$/,/^```$/{/^```/d;p}' "$@"; }
examples README.md > "$copy/test/greet.ts"
{
    echo 'const callLlm = (prompt: string): Promise<string> => Promise.resolve(`<${prompt}>`);'
    examples ../../docs/runs.md ../../docs/testing.md
} > "$copy/test/pages.test.ts"
cd "$copy"
if ! cmp --silent package-lock.json node_modules/installed.json; then
    npm ci --silent --no-audit --no-fund
    cp package-lock.json node_modules/installed.json
fi
npm run --silent build
node_modules/.bin/tsc
node_modules/.bin/eslint .
node_modules/.bin/prettier --log-level warn --check src test "*.js" "*.json"
# Tests wait for what they need as long as it takes. The timeout ends a file that hangs.
node --test --test-concurrency=3 --test-timeout=600000 --test-reporter=spec build/test/*.test.js

#!/usr/bin/env bash
# Proves that runs survive: one agent in Python, TypeScript and Rust at three nodes, with killed workers and leaders, changed
# code, and a week that is skipped. Needs the programs and examples of a build in BRAVO_BIN, or target/debug, and the tools
# that client/python/test.sh and client/typescript/test.sh leave in the target folder. Without Node 26, TypeScript is left out.
# Arguments go to pytest.
set -euo pipefail
cd "$(dirname "$0")"
target="$(realpath -m "${CARGO_TARGET_DIR:-../../target}")"
BRAVO_BIN="$(realpath -m "${BRAVO_BIN:-$target/debug}")"
export BRAVO_BIN PYTHONDONTWRITEBYTECODE=1
venv="$target/python-library"
library="$target/typescript-library"
needs() { [ -e "$1" ] || { echo "there is no $1: run $2 first" >&2; exit 2; }; }
for program in bravod bravo examples/proof_agent examples/proof_changed; do
    needs "$BRAVO_BIN/$program" "cargo build --workspace --bins --examples"
done
needs "$venv/bin/pytest" client/python/test.sh
if ../../scripts/has-node.sh "the agent in TypeScript"; then
    needs "$library/dist/index.js" client/typescript/test.sh
    # The agents get the library as a package that is installed.
    export BRAVO_AGENTS_TYPESCRIPT="$target/agents"
    copy="$BRAVO_AGENTS_TYPESCRIPT"
    rm -rf "$copy"
    mkdir -p "$copy/node_modules/bravo-queue"
    cp -r "$library/package.json" "$library/dist" "$copy/node_modules/bravo-queue"
    ln -s "$library/node_modules/@types" "$copy/node_modules/@types"
    cp typescript/* "$copy"
    echo '{"type": "module"}' > "$copy/package.json"
    "$library/node_modules/.bin/tsc" --project "$copy"
fi
"$venv/bin/ruff" check --no-cache .
"$venv/bin/ruff" format --no-cache --check .
"$venv/bin/mypy" --cache-dir "$target/mypy-agents"
"$venv/bin/pytest" --quiet -p no:cacheprovider "$@"

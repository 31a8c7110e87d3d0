#!/usr/bin/env bash
# Holds the dashboard to its style and types, checks that the files which nodes serve are what its source builds, and
# tests it in Chromium at nodes of its own. Needs Node 26 with npm, Chromium, and the programs of a build in BRAVO_BIN,
# or target/debug. Works on a copy in the target folder, where its tools from npm stay.
#
#   test.sh [ARGUMENT...]   arguments go to Playwright
#   test.sh --build         renews the files that nodes serve, and does nothing else
#
# BRAVO_DASHBOARD_DIR names a folder whose three files the browser gets instead of the nodes' own, so that a change can be
# tested without building bravod again. BRAVO_UPDATE_DOCS=1 renews the pictures of the manual, and
# BRAVO_SCREENSHOTS names a folder, by its full path, for a picture of each view at each width.
set -euo pipefail
[[ -z "${BRAVO_DASHBOARD_DIR:-}" ]] || BRAVO_DASHBOARD_DIR="$(realpath "$BRAVO_DASHBOARD_DIR")"
[[ -z "${BRAVO_BIN:-}" ]] || BRAVO_BIN="$(realpath "$BRAVO_BIN")"
cd "$(dirname "$0")"
if ! ../../../scripts/has-node.sh "the dashboard"; then
    [[ "${1:-}" != --build ]]
    exit
fi
root="$(realpath ../../..)"
target="$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")"
served="$root/daemon/gateway/src/rest/dashboard"
copy="$target/dashboard"
mkdir -p "$copy"
rm -rf "$copy/src" "$copy/test" "$copy/public"
cp -r src test public ./*.js ./*.ts ./*.json "$copy"
cd "$copy"
if ! cmp --silent package-lock.json node_modules/installed.json; then
    npm ci --silent --no-audit --no-fund
    cp package-lock.json node_modules/installed.json
fi
PATH="$copy/node_modules/.bin:$PATH"
vite build --logLevel warn
if [[ "${1:-}" == --build ]]; then
    cp dist/* "$served"
    exit
fi

if ! diff --brief dist "$served"; then
    echo "the dashboard that nodes serve is not what its source builds: run daemon/gateway/dashboard/test.sh --build" >&2
    exit 1
fi
diff node_modules/preact/LICENSE "$root/daemon/gateway/dashboard/LICENSE-preact"
if (($(cat dist/* | wc -c) > 300 * 1024)); then
    echo "the dashboard is larger than 300 KiB" >&2
    exit 1
fi
prettier --log-level warn --check src test "*.js" "*.ts" "*.json"
node schema.js "$root/docs/openapi.json" > src/api/schema.ts
tsc
eslint .

# The build of Chromium that has no windows takes a third less of the processor.
if ! BRAVO_CHROMIUM="$(command -v chromium-headless-shell || command -v chromium)"; then
    echo "the dashboard's tests in a browser are left out: they need chromium"
    exit
fi
export BRAVO_BIN="${BRAVO_BIN:-$target/debug}" BRAVO_CHROMIUM BRAVO_PICTURES="$root/docs/dashboard"
playwright test "$@"

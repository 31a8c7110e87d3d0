#!/usr/bin/env bash
# Passes all tests: units, the model's judge over 10,000 random histories, storage, the client, the
# gateway over sockets, a cluster in one process, the examples in the docs, and real processes that are
# broken on purpose (docs/reliability.md, the short form), the REST interface against its description, the libraries for
# Python and TypeScript, the dashboard, the packages, and what deploy/ has for Kubernetes, nginx and k6. Needs a Rust toolchain
# and Python; what needs more (Node 26 with npm, and what scripts/tools.sh installs) is left out without it. As root on Debian it
# installs what the faults and the REST interface's tests need, and as anybody else it leaves out those that need them or
# make disks. Arguments go to cargo test.
set -euo pipefail
cd "$(dirname "$0")/.."
if [ "$(id -u)" = 0 ]; then tests/setup.sh; else export BRAVO_NO_ROOT=1; fi

step() {
    echo "== after $SECONDS s: $*"
    "$@"
}

step tests/released/bravod.sh f5e4d7a
step cargo test --workspace "$@"
step python3 tests/promises
step env BRAVO_BIN="${CARGO_TARGET_DIR:-target}/debug" scripts/docs.sh
step python3 tests/released/data.py check "${CARGO_TARGET_DIR:-target}/debug/bravod"

# The suites that follow leave a core idle, which these two get. They are a group of processes that ends with this script.
beside_log=${CARGO_TARGET_DIR:-target}/beside.log
set -m
(
    step tests/openapi.sh
    step scripts/package/test.sh
) < /dev/null > "$beside_log" 2>&1 &
beside=$!
set +m
trap 'kill -- "-$beside" 2> /dev/null || true' EXIT

step python3 tests/top.py
step client/python/test.sh
step client/typescript/test.sh
step tests/agents/test.sh
step python3 deploy/tests

status=0
wait "$beside" || status=$?
trap - EXIT
cat "$beside_log"
[ "$status" = 0 ]

step daemon/gateway/dashboard/test.sh
# Last, since it waits for cargo's folder while .ci/aside has that.
step tests/released/library.sh f5e4d7a

#!/usr/bin/env bash
# Passes all tests: units, the model's judge over 10,000 random histories, storage, the client, the
# gateway over sockets, a cluster in one process, the examples in the docs, and real processes that are
# broken on purpose (docs/reliability.md, the short form), the REST interface against its description, the libraries for
# Python and TypeScript, the dashboard, the packages, and what deploy/ has for Kubernetes, nginx and k6. Needs a Rust toolchain
# and Python; what needs more (Node 20 with npm, and what scripts/tools.sh installs) is left out without it. As root on Debian it
# installs what the faults and the REST interface's tests need, and as anybody else it leaves out those that need them or
# make disks. Arguments go to cargo test.
set -euo pipefail
cd "$(dirname "$0")/.."
if [ "$(id -u)" = 0 ]; then tests/setup.sh; else export BRAVO_NO_ROOT=1; fi
tests/released/bravod.sh f5e4d7a
cargo test --workspace "$@"
python3 tests/promises
BRAVO_BIN="${CARGO_TARGET_DIR:-target}/debug" scripts/docs.sh
python3 tests/released/data.py check "${CARGO_TARGET_DIR:-target}/debug/bravod"
tests/openapi.sh
python3 tests/top.py
tests/released/library.sh f5e4d7a
client/python/test.sh
if command -v npm > /dev/null; then
    client/typescript/test.sh
else
    echo "client/typescript is left out: it needs Node 20 with npm, from nodejs.org"
fi
tests/agents/test.sh
daemon/gateway/dashboard/test.sh
python3 deploy/tests
scripts/package/test.sh

#!/usr/bin/env bash
# Compiles the programs that came with a released commit (the command line, the agents, the examples, the tests of the
# client library) against today's library: what was written against it goes on being good.
set -euo pipefail
cd "$(dirname "$0")/../.."
commit="$1"
target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
git ls-files -z --cached --others --exclude-standard | tar --create --null --files-from - | tar --extract --directory "$work"
# Examples that came later stay, since the manifest names them.
rm -r "$work"/client/{src/bin,examples/agents,examples/overload,tests}
git archive "$commit" client/src/bin client/examples client/tests | tar --extract --directory "$work"
cargo check --quiet --manifest-path "$work/Cargo.toml" --target-dir "$target" --package bravo-client --all-targets
echo "what was written against the library of $commit compiles"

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
cd "$work"
# Users' programs choose their own rand. These get the library's, in which the trait has another name.
grep --recursive --files-with-matches 'rand::Rng\b' client/{src/bin,examples} | xargs sed --in-place 's/rand::Rng\b/&Ext/'
# Under another version, or cargo would take the copy's crates for those of the checkout, and build these again next time.
sed --in-place 's/^version = "\(.*\)"$/version = "\1+copy"/' Cargo.toml
# The client's targets by name, in the whole workspace: then the dependencies are those that clippy has checked already.
named="$(cargo metadata --no-deps --format-version 1 | python3 -c '
import json, sys
client = next(package for package in json.load(sys.stdin)["packages"] if package["name"] == "bravo-client")
print(*("--{kind[0]}={name}".format(**target) for target in client["targets"] if target["kind"] != ["lib"]))')"
read -ra targets <<< "$named"
# The profile `test` adds the tests in the programs.
for profile in dev test; do
    cargo check --quiet --target-dir "$target" --workspace --profile "$profile" "${targets[@]}"
done
echo "what was written against the library of $commit compiles"

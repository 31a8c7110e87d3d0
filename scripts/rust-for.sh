#!/usr/bin/env bash
# Prints the folder of a cargo that compiles for a target: rust-for.sh TARGET. That is the one in use if it knows the target
# (`rustup target add TARGET`), else one of conda-forge, which micromamba fetches. Fails if there is neither.
# conda-forge's newest is older than what Cargo.toml asks for, so give it --ignore-rust-version.
set -euo pipefail
cd "$(dirname "$0")/.."
target=$1 rust=1.96.0
if [ -d "$(rustc --print sysroot)/lib/rustlib/$target" ]; then
    dirname "$(command -v cargo)"
    exit
fi
if ! command -v micromamba > /dev/null; then
    echo "compiling for $target needs \`rustup target add $target\`, or micromamba" >&2
    exit 3
fi
host=$(rustc -vV | sed -n 's/^host: //p')
folder=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")/rust-$rust-$target
[ -e "$folder/done" ] || micromamba create --yes --quiet --no-deps --prefix "$folder" --channel conda-forge \
    "rust=$rust" "rust-std-$host=$rust" "rust-std-$target=$rust" >&2
touch "$folder/done"
echo "$folder/bin"

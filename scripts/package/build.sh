#!/usr/bin/env bash
# Builds the programs as packages have them, and prints the folder that has them: build.sh TARGET_DIR ARCH GLIBC [PROFDATA]. They run
# with that version of the C library and with later ones, whichever this machine has: zig links them, which comes from PyPI.
# The same commit, version of Rust and file of train.sh give the same bytes, wherever and whenever: twice.sh checks it.
set -euo pipefail
tools="cargo-zigbuild==0.25.1 ziglang==0.17.1"
venv=$1/zig
if [ "$(cat "$venv/tools" 2> /dev/null)" != "$tools" ]; then
    python3 -m venv --clear "$venv"
    # shellcheck disable=SC2086 # These are words.
    "$venv/bin/pip" install --quiet --disable-pip-version-check $tools >&2
    echo "$tools" > "$venv/tools"
fi
triple=${2/arm64/aarch64}-unknown-linux-gnu
rust=$("$(dirname "$0")/../rust-for.sh" "$triple")
PATH=$rust:$venv/bin:$PATH

# Messages for panics have the paths of their sources: of crates, of generated code, and of the standard library where its source is
# installed. The last map that fits counts. The folder of a registry is there once something was fetched.
cargo fetch --locked --target "$triple" >&2
maps=("$(pwd -P)=/bravo" "$1=/target")
maps+=("$(rustc --print sysroot)/lib/rustlib/src/rust=/rustc/$(rustc -vV | sed -n 's/^commit-hash: //p')")
for registry in "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*; do maps+=("$registry=/crates"); done
# Stripped by the linker, since `strip` knows the programs of its own machine alone. In cargo's profile it would change the names of
# functions from those that train.sh counted.
read -ra flags <<< "-Cstrip=symbols ${RUSTFLAGS:-}"
flags+=("${maps[@]/#/--remap-path-prefix=}")
pgo=${4:-} options=()
if [ -n "$pgo" ]; then
    flags+=("-Cprofile-use=$pgo")
    # The counts say which code is cold. A function that is optimised for size would gain little from them.
    export CARGO_PROFILE_DIST_OPT_LEVEL=3
    # Cargo's default. cargo-zigbuild turns it off, which changes those names too.
    options=(--config target-applies-to-host=true)
fi
CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}")
CFLAGS="${CFLAGS:-} $(printf '%q ' "${maps[@]/#/-ffile-prefix-map=}")"
export CARGO_ENCODED_RUSTFLAGS CFLAGS CC_SHELL_ESCAPED_FLAGS=1
# mimalloc has the time at which it was compiled. That of the commit would not do: cargo compiles nothing again for another one.
export SOURCE_DATE_EPOCH=0

cargo zigbuild --profile dist --locked --ignore-rust-version -p bravo-daemon -p bravo-client --bins --target "$triple.$3" \
    "${options[@]}" >&2

# rustc passes over counts of unknown names without a word.
if [ -n "$pgo" ]; then
    library=$(find "$1/$triple/dist" -name 'libbravo_daemon-*.rlib' -printf '%T@ %p\n' | sort -n | tail -n 1 | cut -d ' ' -f 2-)
    unit=$(ar t "$library" | grep -o -m 1 'bravo_daemon\.[0-9a-f]*-cgu')
    grep -qaF "$unit" "$pgo" || { echo "$pgo is of another version, Rust or kind of machine: run train.sh again" >&2; exit 1; }
fi
echo "$1/$triple/dist"

#!/usr/bin/env bash
# Builds the programs as packages have them, and prints the folder that has them: build.sh TARGET_DIR ARCH GLIBC. They run with that
# version of the C library and with later ones, whichever this machine has: zig links them, which comes from PyPI.
set -euo pipefail
tools="cargo-zigbuild==0.24.1 ziglang==0.17.1"
venv=$1/zig
if [ "$(cat "$venv/tools" 2> /dev/null)" != "$tools" ]; then
    python3 -m venv --clear "$venv"
    # shellcheck disable=SC2086 # These are words.
    "$venv/bin/pip" install --quiet --disable-pip-version-check $tools >&2
    echo "$tools" > "$venv/tools"
fi
triple=${2/arm64/aarch64}-unknown-linux-gnu
rust=$("$(dirname "$0")/../rust-for.sh" "$triple")
# Stripped by the linker, since `strip` knows the programs of its own machine alone.
PATH=$rust:$venv/bin:$PATH CARGO_PROFILE_DIST_STRIP=symbols \
    cargo zigbuild --profile dist --locked -p bravo-daemon -p bravo-client --bins --target "$triple.$3" >&2
echo "$1/$triple/dist"

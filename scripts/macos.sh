#!/usr/bin/env bash
# Checks that Bravo compiles for macOS. On Linux no SDK is needed: nothing is linked, so the C code of dependencies is left out.
set -euo pipefail
cd "$(dirname "$0")/.."
target=aarch64-apple-darwin
rust=$(scripts/rust-for.sh "$target") || {
    [ $? = 3 ] && echo "left out: the check for macOS" && exit
    exit 1
}
PATH=$rust:$PATH CC_aarch64_apple_darwin=true CXX_aarch64_apple_darwin=true AR_aarch64_apple_darwin=true \
    cargo check --locked --ignore-rust-version --target "$target"

#!/usr/bin/env bash
# Writes target/bravo.profdata, for make.sh: how often each branch of the programs is taken under usual loads. It fits this
# commit, this version of Rust and this machine's kind. Needs `rustup component add llvm-tools`, or micromamba; else its status
# is 3. It runs clusters on loopback.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")
host=$(rustc -vV | sed -n 's/^host: //p')

scripts/package/merge.sh

# Counts go by the names of functions, which have a hash of cargo's profile, features and target: these must be those of build.sh.
CARGO_PROFILE_DIST_OPT_LEVEL=3 RUSTFLAGS=-Cprofile-generate \
    cargo build --profile dist --locked -p bravo-daemon -p bravo-client --bins --target "$host" --target-dir "$target/training"

counts=$(mktemp -d)
trap 'rm -rf "$counts"' EXIT
export BRAVO_BIN=$target/training/$host/dist LLVM_PROFILE_FILE=$counts/%m.profraw
python3 -B benches/train.py "$BRAVO_BIN"
benches/runs/run.sh --seconds 4 --full 200 --parked 2000
scripts/package/merge.sh "$counts" "$target/bravo.profdata"

#!/usr/bin/env bash
# Which profile make.sh builds with, and whether it puts that beside the packages. The scripts that it calls are stand-ins, since
# the real ones take most of an hour.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
install -D "$(dirname "$0")/make.sh" "$folder/scripts/package/make.sh"
cd "$folder"
unset CARGO_TARGET_DIR
export SOURCE_DATE_EPOCH=0

stand_in() { printf '#!/bin/sh\n%s\n' "$2" | install -D /dev/stdin "$1"; }
stand_in scripts/package/train.sh 'mkdir -p target; echo trained > target/bravo.profdata; exit "${TRAINING:-0}"'
stand_in scripts/package/build.sh 'cat "${4:-/dev/null}" > built-with; echo bin'
stand_in scripts/package/sbom.sh ''
stand_in scripts/package/licenses.py ''
stand_in deploy/archives/make.sh 'touch "$OUT/bravo.tar.gz"'
for name in bravod bravo bravo-agent; do install -D "$BASH" "bin/$name"; done
echo 'version = "1.2.3"' > Cargo.toml

# gives OUTCOME [OPTION]...: the profile's content, which is empty if there is none, or `failure`.
gives() {
    local built=failure kept=failure
    : > built-with
    if scripts/package/make.sh "${@:2}" archives > log 2>&1; then
        built=$(cat built-with)
        kept=$(cd target/packages && awk '/profdata/ { print $2 }' SHA256SUMS | xargs --no-run-if-empty zcat)
    fi
    if [ "$built" != "$1" ] || [ "$kept" != "$1" ]; then
        cat log
        echo "make.sh ${*:2}: expected '$1', built with '$built', kept '$kept'" >&2
        exit 1
    fi
}

gives trained
echo earlier > earlier.profdata
gives earlier --pgo earlier.profdata
gives earlier --pgo target/packages/bravo-1.2.3-*.profdata.gz
gives '' --no-pgo
gives '' --binaries bin
gives '' --arch "$(if [ "$(uname -m)" = x86_64 ]; then echo arm64; else echo x86_64; fi)"
TRAINING=3 gives ''
TRAINING=1 gives failure
echo "packages get the profile that was asked for"

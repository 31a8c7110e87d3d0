#!/usr/bin/env bash
# Makes a profile of the counts that programs wrote into a folder, which it may change: merge.sh FOLDER PROFILE. Without arguments it
# only sees to its tool. That needs `rustup component add llvm-tools`, or micromamba; else its status is 3.
set -euo pipefail
here=$(dirname "$0")
target=${CARGO_TARGET_DIR:-$here/../../target}
llvm=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')

from_conda() {
    local prefix
    prefix=$(realpath --canonicalize-missing "$target/llvm-$1")
    profdata=$prefix/bin/llvm-profdata
    [ -x "$profdata" ] || micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "llvm-tools=$1" > /dev/null 2>&1
}

profdata=$(rustc --print sysroot)/lib/rustlib/$(rustc --print host-tuple)/bin/llvm-profdata is_older=''
if [ ! -x "$profdata" ] && ! from_conda "$llvm"; then
    # conda-forge may be a version behind Rust.
    if [ "$llvm" != 23 ] || ! from_conda 22; then
        echo "a profile needs \`rustup component add llvm-tools\`, or micromamba and LLVM $llvm at conda-forge" >&2
        exit 3
    fi
    is_older=1
fi
if [ $# = 0 ]; then exit; fi

if [ -n "$is_older" ]; then python3 -B "$here/profraw.py" "$1"/*.profraw; fi
"$profdata" merge --output "$2" "$1"

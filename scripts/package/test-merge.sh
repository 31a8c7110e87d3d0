#!/usr/bin/env bash
# The compiler finds in a profile of merge.sh what two runs of a program did: how often its functions were called, and from where.
set -euo pipefail
merge=$(realpath "$(dirname "$0")/merge.sh")
"$merge" || {
    [ $? = 3 ] && echo "left out: the making of a profile" && exit
    exit 1
}
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

cat > "$folder/calls.rs" <<'END'
use std::hint::black_box;

#[inline(never)]
fn often(n: u32) -> u32 { black_box(n) }

#[inline(never)]
fn seldom(n: u32) -> u32 { black_box(n) + 1 }

fn main() {
    for n in 0..1_000 {
        black_box(if n % 100 == 0 { seldom } else { often } as fn(u32) -> u32)(n);
    }
}
END
rustc -O -Cprofile-generate --out-dir "$folder" "$folder/calls.rs"
for _ in 1 2; do LLVM_PROFILE_FILE=$folder/counts/%m.profraw "$folder/calls"; done
"$merge" "$folder/counts" "$folder/calls.profdata"
# Without that switch the call by pointer would become two direct ones, and lose its counts.
rustc -O -Cprofile-use="$folder/calls.profdata" -Cllvm-args=-disable-icp --emit llvm-ir --out-dir "$folder" "$folder/calls.rs"

for expected in '"function_entry_count", i64 1980}' '"function_entry_count", i64 20}' '"VP", i32 0, i64 2000, '; do
    grep --quiet --fixed-strings "$expected" "$folder/calls.ll" || { echo "the profile lacks $expected" >&2; exit 1; }
done
echo "a profile has the counts of its program"

#!/usr/bin/env bash
# Makes the packages of Bravo from this checkout: the same bytes from the same commit, tools and profile, which twice.sh checks.
#
#   scripts/package/make.sh [--arch ARCH] [--glibc VERSION] [--pgo FILE | --no-pgo] [--binaries DIR] [--out DIR] [--quick] [KIND]...
#
# KIND is archives, debian, docker, npm or python-wheel; all of them, into target/packages, unless given.
# The programs are built for x86_64 or arm64, this machine's kind unless given, and for glibc 2.28 (Debian 10, RHEL 8) or later,
# unless --binaries names a folder with bravod, bravo and bravo-agent. --quick packs for tests.
# They are optimised by a profile of usual loads, which train.sh takes first and which is put beside the packages. --pgo names
# an earlier one. There is none with --no-pgo, for another kind of machine, or where train.sh lacks its tools.
# The first line of each deploy/*/make.sh that is no comment says which programs it needs.
set -euo pipefail
cd "$(dirname "$0")/../.."

target=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")
binaries='' pgo='' trains=1 arch=$(uname -m) glibc=2.28 kinds=()
export OUT=$target/packages
export BRAVO_QUICK=''
while [ $# -gt 0 ]; do
    case $1 in
        --binaries) binaries=$(realpath "$2"); shift ;;
        --arch) arch=$2; shift ;;
        --glibc) glibc=$2; shift ;;
        --pgo) pgo=$(realpath --canonicalize-existing "$2") trains=''; shift ;;
        --no-pgo) pgo='' trains='' ;;
        --out) OUT=$(realpath --canonicalize-missing "$2"); shift ;;
        --quick) BRAVO_QUICK=1 ;;
        archives | debian | docker | npm | python-wheel) kinds+=("$1") ;;
        *) sed -n '2,/^set/ { /^set/d; s/^# \{0,1\}//; p }' "$0" >&2; exit 2 ;;
    esac
    shift
done
if [ ${#kinds[@]} = 0 ]; then kinds=(archives debian docker npm python-wheel); fi

profile=$target/bravo.profdata
if [ -z "$binaries" ] && [ -n "$trains" ] && [ "${arch/arm64/aarch64}" = "$(uname -m)" ]; then
    if scripts/package/train.sh; then pgo=$profile; else [ $? = 3 ]; fi
elif [[ $pgo = *.gz ]]; then
    mkdir -p "$target"
    gzip --decompress < "$pgo" > "$profile"
    pgo=$profile
fi
[ -n "$binaries$pgo" ] || echo "without a profile the programs are smaller, and slower: see docs/performance.md" >&2
[ -n "$binaries" ] || binaries=$(scripts/package/build.sh "$target" "$arch" "$glibc" "$pgo")

export WORK=$OUT/work
export VERSION ARCH GLIBC SOURCE_DATE_EPOCH LC_ALL=C TZ=UTC
VERSION=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
rm -rf "$WORK"
mkdir -p "$WORK/bin"
umask 022

# What the binaries are, read from themselves: they may come from elsewhere.
case $(readelf --file-header "$binaries/bravod") in
    *X86-64*) ARCH=x86_64 ;;
    *AArch64*) ARCH=arm64 ;;
    *) echo "$binaries/bravod is neither for x86_64 nor for arm64" >&2; exit 1 ;;
esac
for name in bravod bravo bravo-agent; do
    # strip knows the binaries of its own machine alone; those of others are packed as they are.
    strip -o "$WORK/bin/$name" "$binaries/$name" 2> /dev/null || install "$binaries/$name" "$WORK/bin/$name"
done
GLIBC=$(readelf --version-info "$WORK"/bin/* | grep -o 'GLIBC_[0-9.]*' | sort --version-sort | tail -n 1 | cut -d _ -f 2)
echo "Bravo $VERSION for $ARCH, with glibc $GLIBC or later"

# Whoever checks these packages needs it to get the same bytes.
kept=$OUT/bravo-$VERSION-$ARCH.profdata.gz
if [ -n "$pgo" ]; then gzip --no-name < "$pgo" > "$kept"; else rm -f "$kept"; fi
python3 scripts/package/licenses.py > "$WORK/THIRD-PARTY-LICENSES"
scripts/package/sbom.sh programs "$WORK/bin/bravod" > "$WORK/bravo.cdx.json"
making=()
for kind in "${kinds[@]}"; do
    mkdir "$WORK/$kind"
    "deploy/$kind/make.sh" &
    making+=($!)
done
for one in "${making[@]}"; do wait "$one"; done
(cd "$OUT" && find . -maxdepth 1 -name '*bravo*' -printf '%P\n' | sort | xargs sha256sum > SHA256SUMS)
rm -rf "$WORK"
(cd "$OUT" && du --apparent-size --human-readable -- *bravo*)

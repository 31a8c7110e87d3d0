#!/usr/bin/env bash
# Does a first job with the programs of an archive on the oldest C library that they are built for: oldest.sh ARCHIVE. That library
# comes from conda-forge by micromamba. An archive for another kind of machine runs in Debian's qemu-user.
set -euo pipefail
archive=$(realpath "$1")
cd "$(dirname "$0")/../.."
glibc=2.28
case $archive in
    *-arm64.tar.gz) machine=aarch64 package=sysroot_linux-aarch64 ;;
    *) machine=x86_64 package=sysroot_linux-64 ;;
esac
prefix=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")/glibc-$glibc-$machine
root=$prefix/$machine-conda-linux-gnu/sysroot
[ -d "$root" ] || micromamba create --yes --quiet --no-deps --prefix "$prefix" --channel conda-forge "$package=$glibc" > /dev/null
start="$(find "$root/lib64" -name 'ld-linux*.so.*' -print -quit) --library-path $root/lib64"
[ "$machine" = "$(uname -m)" ] || start="qemu-$machine $start"

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
. scripts/package/install.sh
mkdir "$folder/bin"
tar --extract --file "$archive" --directory "$folder" --strip-components=1
for name in bravod bravo; do
    printf '#!/bin/sh\nexec %s %s "$@"\n' "$start" "$folder/$name" > "$folder/bin/$name"
    chmod +x "$folder/bin/$name"
done
PATH=$folder/bin:$PATH alone bravod --data-dir "$folder/data"
echo "$(basename "$archive") does a job and a workflow on $machine with glibc $glibc"

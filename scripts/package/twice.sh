#!/usr/bin/env bash
# Makes the packages of the last commit twice and compares them: in two folders, one after the other, with another home of cargo,
# umask and time zone. Arguments go to make.sh, with full paths. That is two whole builds, unless --binaries leaves them out.
# The second takes the profile that lies beside the packages of the first.
set -euo pipefail
cd "$(dirname "$0")/../.."
unset CARGO_TARGET_DIR SOURCE_DATE_EPOCH
folder=$(mktemp -d)
trap 'echo "both checkouts stay in $folder" >&2' EXIT
first=$folder/first second=$folder/the/second-one
# The same crates by another path, so that they are not fetched again.
ln -s "${CARGO_HOME:-$HOME/.cargo}" "$folder/cargo"

# A commit that is made during the first build must not get into the second.
commit=$(git rev-parse HEAD)

make_in() {
    git clone --quiet --no-checkout . "$1"
    git -C "$1" checkout --quiet --detach "$commit"
    "$1/scripts/package/make.sh" "${@:2}"
}
(umask 022 && TZ=UTC0 make_in "$first" "$@")
for profile in "$first"/target/packages/*.profdata.gz; do
    if [ -e "$profile" ]; then set -- "$@" --pgo "$profile"; fi
done
(umask 077 && TZ=EAST-13 CARGO_HOME=$folder/cargo make_in "$second" "$@")

if ! diff {"$first","$second"}/target/packages/SHA256SUMS; then
    echo "these packages differ" >&2
    exit 1
fi
cat "$first/target/packages/SHA256SUMS"
echo "the same bytes twice"
trap - EXIT
rm -rf "$folder"

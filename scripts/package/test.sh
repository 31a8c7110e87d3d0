#!/usr/bin/env bash
# Makes the packages from binaries that are there, installs each as a stranger would, checks its bill of materials, and does a first
# job with it.
#
#   scripts/package/test.sh [--binaries DIR] [KIND]...
#
# They are those of scripts/package/make.sh, by the binaries of a build for tests unless told otherwise. What needs programs that
# are not installed is left out. All are there after
#   apt install buildah busybox-static debhelper fakeroot help2man iproute2 mmdebstrap npm podman python3-venv runc
set -euo pipefail
cd "$(dirname "$0")/../.."
target=$(realpath "${CARGO_TARGET_DIR:-target}")
binaries=$target/debug
if [ "${1:-}" = --binaries ]; then
    binaries=$2
    shift 2
fi
wanted=${*:-archives debian docker npm python-wheel}
made=$target/packages-test
mkdir -p "$made"
# Packages of another version would be taken for these.
find "$made" -maxdepth 1 -type f -name '*bravo*' -delete

kinds=()
takes() {
    local kind=$1 program
    if [[ " $wanted " != *" $kind "* ]]; then return; fi
    for program in "${@:2}"; do
        if ! command -v "$program" > /dev/null; then
            echo "left out: $kind, since $program is not installed"
            return
        fi
    done
    kinds+=("$kind")
}
takes archives ip
if scripts/has-node.sh "the npm package"; then takes npm ip; fi
takes python-wheel ip python3
if [ "$(id -u)" = 0 ]; then
    takes debian dh fakeroot help2man mmdebstrap podman runc
    takes docker buildah busybox podman runc
else
    echo 'left out: debian and docker, since their containers are started by root alone'
fi
if [ ${#kinds[@]} = 0 ]; then exit; fi
scripts/package/test-profile.sh
scripts/package/test-merge.sh

folder=$(mktemp -d)
. scripts/package/install.sh
trap 'podman rm --all --force --time 0 > /dev/null 2>&1 || true; rm -rf "$folder"' EXIT

# A Debian with systemd to install into takes half a minute to fetch; it is kept for the next time.
debian=$made/debian.tar
if [[ " ${kinds[*]} " = *" debian "* ]] && [ ! -e "$debian" ]; then
    TMPDIR=/dev/shm mmdebstrap --quiet --format=tar --variant=essential --include=apt,ca-certificates,systemd-sysv \
        bookworm "$debian.part" && mv "$debian.part" "$debian" &
fi
scripts/package/make.sh --quick --out "$made" --binaries "$binaries" "${kinds[@]}"
wait

for kind in "${kinds[@]}"; do
    mkdir "$folder/$kind"
    "install_$kind" "$folder/$kind"
    "sbom_$kind" "$folder/$kind"
    began=$EPOCHREALTIME
    "use_$kind" "$folder/$kind"
    ms=$(((${EPOCHREALTIME/./} - ${began/./}) / 1000))
    echo "$ms ms  $kind: from the installed package to a done job and a finished workflow"
done

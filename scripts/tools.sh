#!/usr/bin/env bash
# Installs what the tests of packages, of deploy/ and of the dashboard need, which are left out otherwise, and prints the folder to put
# on the PATH. For root on Debian, with micromamba.
set -euo pipefail
cd "$(dirname "$0")/.."
tests/setup.sh buildah busybox-static ca-certificates chromium debhelper fakeroot fonts-dejavu-core fonts-inter help2man mmdebstrap \
    nginx-light podman runc >&2
tools=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")/tools
[ -e "$tools/done" ] || micromamba create --yes --quiet --prefix "$tools" --channel conda-forge \
    bubblewrap=0.11 etcd=3.4 grpcurl=1.9 k6=1.2 kubernetes-client=1.34 kubernetes-helm=4.2 kubernetes-server=1.34 >&2
touch "$tools/done"
echo "$tools/bin"

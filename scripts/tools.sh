#!/usr/bin/env bash
# Installs what the tests of packages, of deploy/ and of the dashboard need, which are left out otherwise, and prints the folder to put
# on the PATH. For root on Debian, with micromamba.
set -euo pipefail
cd "$(dirname "$0")/.."
tests/setup.sh buildah busybox-static ca-certificates chromium-headless-shell debhelper fakeroot fonts-dejavu-core fonts-inter \
    help2man mmdebstrap nginx-light podman runc >&2
tools=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")/tools
[ -e "$tools/done" ] || micromamba create --yes --quiet --prefix "$tools" --channel conda-forge \
    bubblewrap=0.11 etcd=3.4 grpcurl=1.9 k6=1.2 kubernetes-client=1.34 kubernetes-helm=4.2 kubernetes-server=1.34 >&2
touch "$tools/done"

# Debian's Prometheus, since that of conda-forge has no promtool. It is only unpacked: installed, it would run as a service.
if [ ! -e "$tools/done-prometheus" ]; then
    apt-get update -qq >&2
    packages=(prometheus)
    # From Debian 13 on, it is a package of its own.
    if [[ $(apt-cache depends prometheus) = *promtool* ]]; then packages+=(promtool); fi
    folder=$(mktemp -d)
    trap 'rm -rf "$folder"' EXIT
    (cd "$folder" && apt-get download -qq "${packages[@]}") >&2
    for package in "$folder"/*.deb; do dpkg-deb --extract "$package" "$folder/files"; done
    install -D -t "$tools/bin" "$folder"/files/usr/bin/{prometheus,promtool}
    touch "$tools/done-prometheus"
fi

# Grafana's library for dashboards.
if ! cmp --silent deploy/grafana/requirements.txt "$tools/done-grafana-sdk"; then
    python3 -m venv --clear "$tools/grafana-sdk"
    "$tools/grafana-sdk/bin/pip" install --quiet --disable-pip-version-check --requirement deploy/grafana/requirements.txt >&2
    cp deploy/grafana/requirements.txt "$tools/done-grafana-sdk"
fi

# A collector of OpenTelemetry, which its makers give out as a package for Python.
if [ ! -e "$tools/bin/rotel-agent" ]; then
    "$tools/grafana-sdk/bin/pip" install --quiet --disable-pip-version-check --no-deps --upgrade --target "$tools/rotel" rotel==0.0.1a15 >&2
    install "$tools/rotel/rotel/rotel-agent" "$tools/bin"
fi
echo "$tools/bin"

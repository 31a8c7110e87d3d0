# shellcheck shell=bash disable=SC2154
# How each package is installed, where its bill of materials is then, and how a first job is done with what it installed. test.sh
# reads this; $made has the packages.

first_job=scripts/package/first-job.sh

sbom() { python3 scripts/package/sbom_test.py "$@"; }

# With a node of its own, at the default address of a network of its own.
alone() {
    unshare --map-root-user --net sh -c 'ip link set lo up && exec sh "$@"' sh "$first_job" "$@"
}

# With a store of its own. runc, since crun takes no mixed hierarchy of control groups.
podman() {
    command podman --root "$folder/store" --runroot "$folder/run" --storage-driver vfs --runtime runc --log-level fatal "$@"
}

# Starts a container without a network. Its limits are no higher than those here, which a sandbox may not raise.
contain() {
    podman run --detach --name "$1" --network none --ulimit nofile=4096:4096 --ulimit nproc=4096:4096 "${@:2}" > /dev/null
}

install_archives() {
    (cd "$made" && sha256sum --check --quiet SHA256SUMS)
    tar --extract --file "$made"/bravo-*-linux-*.tar.gz --directory "$1" --strip-components=1
    ls "$1"/{prometheus/{prometheus,bravo.alerts,bravo.rules}.yml,grafana/bravo.json} > /dev/null
}
sbom_archives() { sbom "$1"/{bravo.cdx.json,bravod,bravo,bravo-agent}; }
use_archives() { PATH=$1:$PATH alone bravod --data-dir "$1/data"; }

install_python-wheel() {
    python3 -m venv "$1"
    "$1/bin/pip" install --quiet --disable-pip-version-check "$(echo "$made"/bravo_queue-*.whl)[dev]" "$made"/bravo_queue_server-*.whl
}
sbom_python-wheel() {
    sbom "$1"/lib/*/site-packages/bravo_queue_server-*.dist-info/sboms/bravo.cdx.json "$1"/bin/{bravod,bravo}
    sbom "$1"/lib/*/site-packages/bravo_queue-*.dist-info/sboms/bravo.cdx.json
}
use_python-wheel() {
    PATH=$1/bin:$PATH alone bravod dev
    "$1/bin/python" -m bravo_queue --help > /dev/null
}

install_npm() { npm install --silent --no-audit --no-fund --prefix "$1" "$made"/*.tgz; }
sbom_npm() {
    sbom "$1"/node_modules/bravo-queue-server/{bravo.cdx.json,bin/bravod,bin/bravo}
    sbom "$1/node_modules/bravo-queue/bravo.cdx.json"
}
use_npm() {
    PATH=$1/node_modules/.bin:$PATH alone bravod dev
    (cd "$1" && node --input-type=module --eval 'import { App } from "bravo-queue"; new App();')
}

# Unpacked before, since the podman of Debian 12 loads no image that gzip packed.
install_docker() { gunzip --stdout "$made"/bravo-*-image-*.tar.gz | podman load --quiet > /dev/null; }
sbom_docker() {
    local root
    root=$(podman image mount "$(podman images --quiet)")
    sbom "$root"/usr/{share/bravo/bravo.cdx.json,bin/bravod,bin/bravo,bin/bravo-agent}
    grep -q pkg:deb/debian/busybox-static "$root/usr/share/bravo/bravo.cdx.json"
}
use_docker() {
    contain image --health-interval=disable --env BRAVO_API_KEY_FILE=/var/lib/bravo/admin.key "$(podman images --quiet)"
    podman exec --interactive image sh -s < "$first_job"
    podman healthcheck run image
}

install_debian() {
    mkdir "$1/root"
    tar --extract --file "$debian" --directory "$1/root"
    cp "$made"/bravo_*.deb "$1/root/bravo.deb"
    contain debian --systemd=always --rootfs "$1/root" /sbin/init
    podman exec debian sh -c 'until [ -S /run/systemd/private ]; do sleep 0.1; done; apt-get install --yes -qq /bravo.deb' \
        > "$1/log" 2>&1 || { cat "$1/log"; return 1; }
}
sbom_debian() { sbom "$1"/root/usr/{share/bravo/bravo.cdx.json,bin/bravod,bin/bravo,bin/bravo-agent}; }
use_debian() {
    podman exec --interactive debian sh -s < "$first_job"
    podman exec debian test -s /usr/share/bash-completion/completions/bravo
    podman exec debian ls /usr/share/bravo/{prometheus/{prometheus,bravo.alerts,bravo.rules}.yml,grafana/bravo.json} > /dev/null
    podman exec debian systemd-analyze verify bravod.service bravo-agent@codegen-1.service
    podman exec debian sh -ec '
        # A configuration in /etc takes over: here with the data of before, at another port.
        sed "s/7700/7800/; s#\"\(certs\|data\)#\"/var/lib/bravo/\1#" /var/lib/bravo/bravod.toml > /etc/bravo/bravod.toml
        systemctl restart bravod
        bravo --server http://127.0.0.1:7800 job list | grep -q succeeded
        # Who removes the package keeps the jobs.
        apt-get purge --yes -qq bravo > /dev/null 2>&1
        [ -e /var/lib/bravo/data/log ]'
}

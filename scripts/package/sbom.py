"""Prints the bill of materials of a package, as CycloneDX. sbom.sh runs it.

    sbom.sh programs BRAVOD     crates, the standard library that BRAVOD was built with, and the dashboard's npm packages
    sbom.sh image BRAVOD        these, and what the image takes from this machine's Debian
    sbom.sh python|typescript   a library, which bundles nothing

Cargo is asked what it links. Scanners of Cargo.lock would also name what only tests, builds and other systems need.
"""

import base64
import json
import os
import re
import subprocess
import sys
import time
import uuid
from datetime import datetime, timezone
from pathlib import Path

from cyclonedx.contrib.license.factories import LicenseFactory
from cyclonedx.model import HashAlgorithm, HashType
from cyclonedx.model.bom import Bom
from cyclonedx.model.component import Component, ComponentType
from cyclonedx.output.json import JsonV1Dot6
from packageurl import PackageURL

# Of these deploy/docker/files.sh takes files.
DEBIAN = ("busybox-static", "ca-certificates", "libc6", "libgcc-s1")


def output(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def field(manifest: str, key: str) -> str:
    """The first value of a key in a file of TOML or JSON."""
    return re.findall(rf'^ *"?{key}"? ?[=:] "(.*)"', Path(manifest).read_text("utf-8"), re.MULTILINE)[0]


def component(kind: str, name: str, version: str, licence: str = "") -> Component:
    namespace, _, short = name.rpartition("/")
    purl = PackageURL(kind, namespace or None, short, version)
    # Older crates write a choice of licences with a slash.
    licences = [LicenseFactory().make_from_string(re.sub(" ?/ ?", " OR ", licence))] if licence else []
    return Component(
        name=short, group=namespace or None, version=version, purl=purl, bom_ref=str(purl), licenses=licences
    )


def add(bom: Bom, parent: Component, child: Component) -> None:
    bom.components.add(child)
    bom.register_dependency(parent, [child])


def add_crates(bom: Bom, triple: str) -> None:
    """What `cargo build` links into the programs, with the features that they take."""
    locked = re.findall(
        r'name = "(.*)"\nversion = "(.*)"\nsource = .*\nchecksum = "(.*)"', Path("Cargo.lock").read_text()
    )
    checksums = {(name, version): checksum for name, version, checksum in locked}
    tree = output(
        "cargo", "tree", "--locked", "--color=never", "--package=bravo-daemon", "--package=bravo-client",
        "--edges=normal,no-proc-macro", f"--target={triple}", "--prefix=depth", "--format={p}|{l}|",
    )  # fmt: skip
    crates: dict[tuple[str, str], Component] = {}
    path = [bom.metadata.component]
    for depth, name, version, licence in re.findall(r"^(\d+)(\S+) v([^ |]+).*\|(.*)\|", tree, re.MULTILINE):
        if (name, version) not in crates:
            # Our own crates are in no registry, where somebody else may have their names.
            checksum = checksums.get((name, version))
            crates[name, version] = component("cargo" if checksum else "generic", name, version, licence)
            if checksum:
                crates[name, version].hashes.add(HashType(alg=HashAlgorithm.SHA_256, content=checksum))
        path[int(depth) + 1 :] = [crates[name, version]]
        add(bom, path[-2], path[-1])


def add_dashboard(bom: Bom) -> None:
    lock = json.loads(Path("daemon/gateway/dashboard/package-lock.json").read_text("utf-8"))
    for path, package in lock["packages"].items():
        if path and not package.get("dev"):
            bundled = component("npm", path.rpartition("node_modules/")[2], package["version"], package["license"])
            digest = base64.b64decode(package["integrity"].removeprefix("sha512-"))
            bundled.hashes.add(HashType(alg=HashAlgorithm.SHA_512, content=digest.hex()))
            add(bom, bom.metadata.component, bundled)


def programs(bravod: str, is_image: bool) -> Bom:
    bom = Bom()
    bravo = component("generic", "bravo", field("Cargo.toml", "version"), field("Cargo.toml", "license"))
    bravo.type = ComponentType.APPLICATION
    bom.metadata.component = bravo
    # Both are read from the program, which may have been built elsewhere.
    about = output("readelf", "--file-header", "--string-dump=.comment", bravod)
    add_crates(bom, f"{'aarch64' if 'AArch64' in about else 'x86_64'}-unknown-linux-gnu")
    rust = re.search(r"rustc version (\S+)", about)
    if not rust:
        sys.exit(f"{bravod} does not say which Rust built it")
    add(bom, bravo, component("generic", "rust-std", rust[1], "MIT OR Apache-2.0"))
    add_dashboard(bom)
    for name in DEBIAN if is_image else ():
        version = output("dpkg-query", "--show", "--showformat=${Version}\n", name).split()[0]
        add(bom, bravo, component("deb", f"debian/{name}", version))
    return bom


def library(kind: str, manifest: str) -> Bom:
    bom = Bom()
    bom.metadata.component = component(kind, *(field(manifest, key) for key in ("name", "version", "license")))
    return bom


def main() -> None:
    match sys.argv[1:]:
        case ["programs" | "image" as kind, bravod]:
            bom = programs(bravod, kind == "image")
        case ["python"]:
            bom = library("pypi", "client/python/pyproject.toml")
        case ["typescript"]:
            bom = library("npm", "client/typescript/package.json")
        case _:
            sys.exit(__doc__)
    # Neither the clock nor chance may show, so that the same package has the same bytes.
    seconds = int(os.environ.get("SOURCE_DATE_EPOCH", time.time()))
    bom.metadata.timestamp = datetime.fromtimestamp(seconds, timezone.utc)
    content = [str(seconds), *(str(one.purl) for one in (bom.metadata.component, *bom.components))]
    bom.serial_number = uuid.uuid5(uuid.NAMESPACE_URL, " ".join(content))
    print(JsonV1Dot6(bom).output_as_string(indent=1))


if __name__ == "__main__":
    main()

"""Prints the licences of all crates that are in Bravo's programs and of its dashboard's Preact, each text once, as they ask for."""

import json
import subprocess
import sys
from pathlib import Path

PROGRAMS = ("bravo-daemon", "bravo-client")
NAMES = ("LICENSE*", "LICENCE*", "COPYING*", "COPYRIGHT*", "NOTICE*", "license*")
DASHBOARD = Path(__file__).parents[2] / "daemon/gateway/dashboard"


def linked(metadata: dict) -> set[str]:
    """Ids of the packages that the programs are made of, without what builds and tests need."""
    nodes = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    waiting = [package["id"] for package in metadata["packages"] if package["name"] in PROGRAMS]
    seen: set[str] = set()
    while waiting:
        one = waiting.pop()
        if one not in seen:
            seen.add(one)
            waiting += [dep["pkg"] for dep in nodes[one] if any(kind["kind"] is None for kind in dep["dep_kinds"])]
    return seen


def main() -> None:
    command = ["cargo", "metadata", "--locked", "--format-version=1", "--filter-platform=x86_64-unknown-linux-gnu"]
    metadata = json.loads(subprocess.run(command, check=True, capture_output=True).stdout)
    ids, crates_of = linked(metadata), dict[str, list[str]]()
    foreign = [package for package in metadata["packages"] if package["id"] in ids and package["source"]]
    for package in sorted(foreign, key=lambda package: (package["name"], package["version"])):
        crate = f"{package['name']} {package['version']} ({package['license']})"
        folder = Path(package["manifest_path"]).parent
        texts = {
            file.read_text("utf-8", "replace").strip() for name in NAMES for file in folder.glob(name) if file.is_file()
        }
        for text in sorted(texts) or ["(a text of its own is not in the crate)"]:
            crates_of.setdefault(text, []).append(crate)
    preact = json.loads((DASHBOARD / "package.json").read_text())["dependencies"]["preact"]
    crates_of.setdefault((DASHBOARD / "LICENSE-preact").read_text().strip(), []).append(f"preact {preact} (MIT)")
    for text, crates in crates_of.items():
        sys.stdout.write(f"{'=' * 100}\n" + "\n".join(crates) + f"\n\n{text}\n\n")


if __name__ == "__main__":
    main()

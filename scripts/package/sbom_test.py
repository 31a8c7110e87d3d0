"""Holds the bill of materials of an installed package to what the package has: sbom_test.py SBOM [PROGRAM...].

The programs themselves say which crates they have, by the paths in their messages for panics. So this does not rest on
what cargo says, as sbom.py does.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

# As cargo has them, and as build.sh maps them.
CRATE = r"(?:/registry/src/[\w.-]+|/crates)/\K[\w-]+-\d+\.\d+\.\d+[\w.+-]*(?=/)"
# For tests, for the build, and for another system.
NOT_LINKED = {"proptest", "criterion", "protox", "serde_derive", "windows-sys", "vite"}


def faults(bom: dict, programs: list[str]) -> list[str]:
    if bom["bomFormat"] != "CycloneDX" or not bom["metadata"]["component"]["name"].startswith("bravo"):
        return ["it is no CycloneDX of Bravo"]
    if not programs:
        return []
    found = subprocess.run(["grep", "-ahoP", CRATE, *programs], env={"LC_ALL": "C"}, check=True, stdout=subprocess.PIPE)
    linked = set(found.stdout.decode().split())
    if len(linked) < 100:
        return [f"inconclusive: the programs show {len(linked)} crates"]
    dashboard = json.loads(Path("daemon/gateway/dashboard/package.json").read_text("utf-8"))
    linked |= {f"{name.rpartition('/')[2]}-{version}" for name, version in dashboard["dependencies"].items()}
    named = {f"{one['name']}-{one['version']}" for one in bom["components"]}
    wrong = [f"{one} is linked and not named" for one in sorted(linked - named)]
    for one in bom["components"]:
        if one["name"] in NOT_LINKED:
            wrong.append(f"{one['name']} is named and not linked")
        if re.match("pkg:(cargo|npm)/", one["purl"]) and not (one.get("licenses") and one.get("hashes")):
            wrong.append(f"{one['name']} lacks its licence or its hash")
    return wrong


if __name__ == "__main__":
    wrong = faults(json.loads(Path(sys.argv[1]).read_text("utf-8")), sys.argv[2:])
    sys.exit("\n".join(f"{sys.argv[1]}: {what}" for what in wrong) or None)

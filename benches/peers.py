"""Bravo, NATS JetStream and RabbitMQ under one driver, by turns, each run at three new nodes. Needs Linux.

python3 benches/peers.py FOLDER_OF_PROGRAMS FOLDER_OF_DRIVER [--rounds N] [--seconds N] [--port N]

The driver is `peerbench`, which is not in this repository; its README says what to install. A copy of it in
target/peers gets the module peers/bravo.rs.
"""

import argparse
import json
import os
import re
import shutil
import statistics
import subprocess
import tempfile
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

from cluster import Cluster

ROOT = Path(__file__).resolve().parents[1]
COPY = ROOT / "target" / "peers"
PEERS = ["bravo3", "nats3-sync", "rabbit3"]
# The driver's runs, and which of their figures can be compared.
RUNS = {
    "e2e:64": ["e2e_s", "srv_cpu_100k"],
    "e2e:1": ["e2e_s", "srv_cpu_100k"],
    "rate:1": ["enq_p50", "enq_p99", "e2e_p50", "e2e_p99", "srv_cpu_100k"],
}


class Detached(Cluster):
    """Nodes that are started as the driver starts the others, by `setsid`: Linux shares the cores by that."""

    is_detached = True


def build(driver: Path) -> None:
    # The copy's lock file also has the versions of what Bravo's library needs.
    kept = ["target", "Cargo.lock"] if COPY.exists() else ["target"]
    shutil.copytree(driver, COPY, dirs_exist_ok=True, ignore=shutil.ignore_patterns(*kept))
    subprocess.run(["chmod", "-R", "u+w", COPY], check=True)
    shutil.copy(ROOT / "benches/peers/bravo.rs", COPY / "src/peers")
    client = 'bravo-client = { path = "../../client", default-features = false }'
    for name, line, added in [
        ("Cargo.toml", r"\[dependencies\]", client),
        ("src/peers/mod.rs", "pub mod nats;", "pub mod bravo;"),
        ("src/peers/mod.rs", '"nats" => nats(.*)', r'"bravo" => bravo\1'),
        ("run.sh", r"case \$PEER in", "bravo3) NAME=bravo; KIND=bravo; PRESTARTED=1; URLS=$BRAVO_SERVER;;"),
    ]:
        (COPY / name).write_text(re.sub(line, rf"\g<0>\n{added}", (COPY / name).read_text()))
    # On a slow machine three nodes of RabbitMQ take more than the driver's 30 s to start.
    start = COPY / "start/common.sh"
    start.write_text(start.read_text().replace("seq 300", "seq 1200"))
    subprocess.run(["cargo", "build", "--release", "--target-dir", "target"], cwd=COPY, check=True)


def measure(peer: str, run: str, args: argparse.Namespace) -> dict[str, float]:
    with ExitStack() as stack:
        data = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bravo-peers-")))
        variables = {"DATA": str(data), "OUT": str(data / "out"), "NOLOCK": "1", "SIZES": "256", "RUNS": run}
        if peer == "bravo3":
            cluster = Detached(args.programs.resolve(), args.port, 3, stack)
            variables["BRAVO_SERVER"] = ",".join(cluster.urls.values())
            (data / "bravo").mkdir()
            (data / "bravo/pids").write_text("".join(f"{node.pid}\n" for node in cluster.nodes.values()))
        subprocess.run([COPY / "run.sh", peer, str(args.seconds)], env=os.environ | variables, check=True)
        report = dict(json.loads((data / "out").read_text()))
        if report["errors"]:
            raise SystemExit(f"calls of {peer} failed")
        return report


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("driver", type=Path)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    build(args.driver)
    found = defaultdict(list)
    for run, figures in RUNS.items():
        for peer in PEERS * args.rounds:
            report = measure(peer, run, args)
            for figure in figures:
                found[run, figure, peer].append(report[figure])
    for names, values in sorted(found.items()):
        print(*names, f"{statistics.median(values):.1f} ({min(values):.1f} to {max(values):.1f})")


if __name__ == "__main__":
    main()

"""One build against another: the same loads at new clusters of three processes, by turns. Needs Linux.

python3 benches/against.py FOLDER_OF_PROGRAMS OTHER_BRAVOD [--rounds N] [--seconds N] [--only LOAD ...] [--port N]

The load comes from the folder's `bravo` for both. Ratios are taken within each round, since a machine's speed changes.
Turns are short (turns.py), except at a fixed rate: its calls would come in bursts after each stop.
"""

import argparse
import signal
import statistics
import tempfile
from contextlib import ExitStack
from pathlib import Path

from cluster import Cluster
from turns import PATIENT, Load, take_turns

LOADS = {
    "batches": "--batch 64",
    "single": "--batch 1",
    "few": "--batch 1 --producers 4 --workers 4 --connections 1",
    "rest": "--batch 1 --transport rest",
    "following": "--batch 1 --transport rest --follow-leader",
    "rate": "--mode mixed --rate 1000 --workers 8",
}
FIGURES = ("jobs/s", "CPU-s per 100,000", "most memory of a node, MiB", "enqueue, p99 ms", "delivery, p50 ms")


def at_fixed_rate(programs: Path, options: list[str], args: argparse.Namespace) -> tuple[float, ...]:
    """All figures, the latencies too: this cluster runs alone, and is never stopped."""
    with ExitStack() as stack:
        cluster = Cluster(programs, args.port, 3, stack, PATIENT)
        load = Load(cluster, options, args.seconds, 1, stack)
        load.send(signal.SIGCONT)
        enqueue, delivery = load.report["enqueue"]["p99_us"], load.report["delivery"]["p50_us"]
        return (*load.speed(), cluster.memory_mib(), enqueue / 1000, delivery / 1000)


def measure(builds: list[Path], options: list[str], args: argparse.Namespace) -> dict[Path, tuple[float, ...]]:
    if "--rate" in options:
        return {programs: at_fixed_rate(programs, options, args) for programs in builds}
    with ExitStack() as stack:
        clusters = [Cluster(programs, args.port + 100 * n, 3, stack, PATIENT) for n, programs in enumerate(builds)]
        speeds = take_turns(dict.fromkeys(clusters, options), args.seconds)
        return {cluster.programs: (*speed, cluster.memory_mib()) for cluster, speed in speeds.items()}


def compare(own: Path, other: Path, load: str, args: argparse.Namespace) -> None:
    orders = [[own, other] if turn % 2 else [other, own] for turn in range(args.rounds)]
    rounds = [measure(order, LOADS[load].split(), args) for order in orders]
    for figure, name in enumerate(FIGURES[: len(rounds[0][own])]):
        this, that = (statistics.median(found[programs][figure] for found in rounds) for programs in (own, other))
        ratios = [found[own][figure] / found[other][figure] for found in rounds]
        ratio = f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
        print(f"{load}, {name}: {this:.1f} against {that:.1f}, ratio {ratio}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("other", type=Path)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--seconds", type=int, default=4)
    parser.add_argument("--only", nargs="+", choices=LOADS, default=list(LOADS))
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="bravo-against-") as folder:
        own, other = args.programs.resolve(), Path(folder)
        (other / "bravo").symlink_to(own / "bravo")
        (other / "bravod").symlink_to(args.other.resolve())
        for load in args.only:
            compare(own, other, load, args)


if __name__ == "__main__":
    main()

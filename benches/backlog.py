"""What a backlog costs: a cluster that is filled, by turns with one that is not. Needs Linux.

python3 benches/backlog.py FOLDER_OF_PROGRAMS [--jobs N] [--nodes N] [--rounds N] [--port N]
"""

import argparse
import statistics
import threading
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from cluster import QUEUE, Cluster


@contextmanager
def backups(cluster: Cluster) -> Iterator[None]:
    """Meanwhile each node takes one backup after the other, so that the leader is among them."""
    over = threading.Event()

    def take(url: str) -> None:
        while not over.wait(0.1):
            with urllib.request.urlopen(f"{url}/api/v1/backup", timeout=60) as backup:
                while not over.is_set() and backup.read(1 << 18):
                    pass

    with ThreadPoolExecutor() as threads:
        taking = threads.map(take, cluster.urls.values())
        try:
            yield
        finally:
            over.set()
        list(taking)


def compare(title: str, few: Cluster, full: Cluster, rounds: int, rate: str, *options: object) -> None:
    found: dict[Cluster, list[dict[str, Any]]] = {few: [], full: []}
    for turn in range(rounds):
        for cluster in (few, full) if turn % 2 else (full, few):
            found[cluster].append(cluster.bench("--seconds", 4, "--warmup", 1, *options))
            if cluster is few:
                few.bravo("queue", "purge", QUEUE)
    for what in (rate, "daemon_cpu_seconds_per_100k_jobs"):
        without, having = (statistics.median(report[what] for report in reports) for reports in found.values())
        print(f"{title}, {what}: {having:.1f} with the backlog, {without:.1f} without: {having / without - 1:+.0%}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--jobs", type=int, default=10_000_000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    with ExitStack() as stack:
        full = Cluster(args.programs.resolve(), args.port, args.nodes, stack)
        for tenth in range(1, 11):
            began = time.monotonic()
            one = ("--rate", 1, "--seconds", 1, "--warmup", 0, "--batch", 1)
            full.bravo("bench", "--mode", "enqueue", "--queue", QUEUE, "--preload", args.jobs // 10, *one)
            took = f"{time.monotonic() - began:.1f} s"
            print(f"{args.jobs // 10 * tenth} jobs: {took}, memory {full.memory_mib()} MiB, disk {full.disk_mib()} MiB")
        if args.rounds:
            few = Cluster(args.programs.resolve(), args.port + 100, args.nodes, stack)
            compare("another queue", few, full, args.rounds, "finished_per_second")
            compare("enqueues", few, full, args.rounds, "enqueued_per_second", "--mode", "enqueue", "--queue", QUEUE)
        print(f"memory {full.memory_mib()} MiB")
        print("a killed node is ready after", ", ".join(f"{full.restart_s(id):.1f} s" for id in full.urls))
        print(f"the backlog is worked off at {full.work_off():.0f} jobs/s; memory {full.memory_mib()} MiB")
        with backups(full):
            print(f"while each node takes backups, at {full.work_off():.0f} jobs/s; memory {full.memory_mib()} MiB")


if __name__ == "__main__":
    main()

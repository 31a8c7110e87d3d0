"""What a backlog costs: a cluster that is filled, by turns with one that is not. Needs Linux.

python3 benches/backlog.py FOLDER_OF_PROGRAMS [--jobs N] [--nodes N] [--rounds N] [--port N]
"""

import argparse
import json
import statistics
import threading
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

from cluster import QUEUE, Cluster
from turns import PATIENT, change, take_turns

ROUND_SECONDS = 4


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


def fill(cluster: Cluster, jobs: int) -> float:
    """Adds to the backlog as fast as it goes; returns the seconds that it took."""
    began = time.monotonic()
    one = ("--rate", 1, "--seconds", 1, "--warmup", 0, "--batch", 1)
    cluster.bravo("bench", "--mode", "enqueue", "--queue", QUEUE, "--preload", jobs, *one)
    return time.monotonic() - began


def digests(cluster: Cluster, jobs: int, *options: str) -> str:
    """Compares the replicas while so many jobs are added."""
    with ThreadPoolExecutor() as threads:
        filling = threads.submit(fill, cluster, jobs)
        began = time.monotonic()
        answer = json.loads(cluster.bravo("cluster", "digest", *options, "--output", "json", "--timeout-ms", 600_000))
        took = time.monotonic() - began
        fewest = min(len(partition["replicas"]) for partition in answer["partitions"])
        return f"digests, {fewest} of each partition, take {took:.1f} s; {jobs} jobs meanwhile {filling.result():.1f} s"


def compare(title: str, few: Cluster, full: Cluster, rounds: int, *options: str) -> None:
    found = []
    for turn in range(rounds):
        order = (few, full) if turn % 2 else (full, few)
        found.append(take_turns({cluster: ["--batch", "64", *options] for cluster in order}, ROUND_SECONDS))
        few.bravo("queue", "purge", QUEUE)
    for figure, name in enumerate(("jobs/s", "CPU-s per 100,000")):
        pairs = [(speeds[full][figure], speeds[few][figure]) for speeds in found]
        having, without = map(statistics.mean, zip(*pairs, strict=True))
        print(f"{title}, {name}: {having:.1f} with the backlog, {without:.1f} without: {change(pairs)}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--jobs", type=int, default=10_000_000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    with ExitStack() as stack:
        full = Cluster(args.programs.resolve(), args.port, args.nodes, stack, PATIENT)
        for tenth in range(1, 11):
            took = f"{fill(full, args.jobs // 10):.1f} s"
            print(f"{args.jobs // 10 * tenth} jobs: {took}, memory {full.memory_mib()} MiB, disk {full.disk_mib()} MiB")
        if args.rounds:
            few = Cluster(args.programs.resolve(), args.port + 100, args.nodes, stack, PATIENT)
            compare("another queue", few, full, args.rounds)
            compare("enqueues", few, full, args.rounds, "--mode", "enqueue", "--queue", QUEUE)
        print(f"memory {full.memory_mib()} MiB")
        print("a killed node is ready after", ", ".join(f"{full.restart_s(id):.1f} s" for id in full.urls))
        print(f"{digests(full, args.jobs // 10)}; memory {full.memory_mib()} MiB")
        print(f"full {digests(full, args.jobs // 10, '--full')}; memory {full.memory_mib()} MiB")
        print(f"the backlog is worked off at {full.work_off():.0f} jobs/s; memory {full.memory_mib()} MiB")
        with backups(full):
            print(f"while each node takes backups, at {full.work_off():.0f} jobs/s; memory {full.memory_mib()} MiB")
            print(f"and a fifth more is enqueued in {fill(full, args.jobs // 5):.1f} s; memory {full.memory_mib()} MiB")


if __name__ == "__main__":
    main()

"""How a node catches up with a large backlog that goes on growing. Needs Linux.

python3 benches/catch_up.py FOLDER_OF_PROGRAMS [--jobs N] [--rate N] [--away S] [--held MIB] [--lasts S]
    [--patience S] [--port N]
"""

import argparse
import base64
import json
import math
import os
import random
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

from cluster import QUEUE, Cluster, read
from kinds import BATCH, post
from turns import PATIENT

LATE = 3
BEHIND_MAX = 100
# Seconds; longer than a silent connection lasts.
BREAK = 4


def add(cluster: Cluster) -> None:
    """One batch of jobs of 256 bytes that hardly compress."""
    payloads = (base64.b64encode(random.randbytes(192)).decode()[:254] for _ in range(BATCH))
    post(cluster, "jobs", {"jobs": [{"queue": QUEUE, "payload": payload} for payload in payloads]})


@contextmanager
def growing(cluster: Cluster, rate: int) -> Iterator[None]:
    """Meanwhile so many jobs come each second, at the two other nodes."""
    load = f"bench --mode enqueue --queue {QUEUE} --rate {rate} --batch 64 --warmup 0 --seconds 3600".split()
    servers = ",".join(url for id, url in cluster.urls.items() if id != LATE)
    with subprocess.Popen([cluster.programs / "bravo", *load, "--server", servers], stderr=subprocess.DEVNULL) as bench:
        try:
            yield
            if bench.poll() is not None:
                raise RuntimeError("the load has ended")
        finally:
            bench.kill()


def applied(url: str) -> int:
    """Entries of all groups."""
    lines = read(f"{url}/metrics").splitlines()
    return sum(int(float(line.split()[-1])) for line in lines if line.startswith("bravo_raft_last_applied{"))


def is_in_step(cluster: Cluster) -> bool:
    """`/ready` would also say so of a node that lags by a snapshot."""
    return applied(cluster.urls[1]) <= applied(cluster.urls[LATE]) + BEHIND_MAX


def log_of(cluster: Cluster, id: int) -> Path:
    return cluster.folder / f"data-{id}" / "log"


def logs_mib(cluster: Cluster) -> dict[int, int]:
    return {id: len(list(log_of(cluster, id).glob("*.seg"))) * 64 for id in cluster.urls}


def log_mib(cluster: Cluster) -> int:
    """The longest log of any node."""
    return max(logs_mib(cluster).values())


def waiting(cluster: Cluster) -> int:
    return int(json.loads(read(f"{cluster.urls[1]}/api/v1/queues/{QUEUE}"))["ready"])


def number(file: Path, name: str) -> int:
    words = file.read_text().split()
    return int(words[words.index(name) + 1])


def break_connections(cluster: Cluster) -> None:
    """The node stands still until the others have given it up."""
    cluster.nodes[LATE].send_signal(signal.SIGSTOP)
    time.sleep(BREAK)
    cluster.nodes[LATE].send_signal(signal.SIGCONT)


def comes_back(cluster: Cluster, patience: int, lasts: float = math.inf) -> str:
    jobs, began, longest = waiting(cluster), time.monotonic(), 0
    cluster.start(LATE)
    connected = time.monotonic()
    while not (has_caught_up := is_in_step(cluster)) and time.monotonic() < began + patience:
        longest = max(longest, log_mib(cluster))
        time.sleep(0.2)
        if time.monotonic() > connected + lasts:
            break_connections(cluster)
            connected = time.monotonic()
    took, process = time.monotonic() - began, Path(f"/proc/{cluster.nodes[LATE].pid}")
    written, memory = number(process / "io", "write_bytes:") >> 20, number(process / "status", "VmHWM:") >> 10
    state = "in step" if has_caught_up else "still behind"
    return (
        f"{state} after {took:.1f} s; it wrote {written} MiB, in {memory} MiB of memory; longest log {longest} MiB; "
        f"{(waiting(cluster) - jobs) / took:.0f} jobs/s came"
    )


def hold(cluster: Cluster, mib: int, patience: int) -> None:
    """Stops the node once it is in step, and adds jobs until the log that waits for it is so long."""
    while not is_in_step(cluster):
        time.sleep(0.2)
    cluster.stop(LATE)
    deadline = time.monotonic() + patience
    with ThreadPoolExecutor(4) as threads:
        while log_mib(cluster) < mib:
            if time.monotonic() > deadline:
                raise RuntimeError(f"the log has only {log_mib(cluster)} MiB")
            list(threads.map(lambda _: add(cluster), range(100)))


def starts(cluster: Cluster) -> str:
    """The node with the longest log, as after a reboot: none of that is in the page cache."""
    id, mib = max(logs_mib(cluster).items(), key=lambda log: log[1])
    for path in log_of(cluster, id).iterdir():
        with path.open("rb") as file:
            os.fdatasync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return f"a node that holds {mib} MiB of log is ready {cluster.restart_s(id):.1f} s after kill -9"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--jobs", type=int, default=10_000_000)
    parser.add_argument("--rate", type=int, default=30_000, help="jobs a second that come meanwhile")
    parser.add_argument("--away", type=int, default=20, help="seconds")
    parser.add_argument("--held", type=int, help="MiB; also with a node away until its leader's log is so long")
    parser.add_argument("--lasts", type=float, help="seconds; only the first case, with connections that break so often")
    parser.add_argument("--patience", type=int, default=120, help="seconds")
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    with ExitStack() as stack:
        cluster = Cluster(args.programs.resolve(), args.port, 3, stack, PATIENT)
        cluster.stop(LATE)
        longest = 0
        with ThreadPoolExecutor(4) as threads:
            for _ in threads.map(lambda _: add(cluster), range(args.jobs // BATCH)):
                longest = max(longest, log_mib(cluster))
        print(f"{args.jobs} jobs: disk {cluster.disk_mib()} MiB, longest log {longest} MiB", flush=True)
        with growing(cluster, args.rate):
            first = comes_back(cluster, args.patience, args.lasts or math.inf)
            print("a node that missed them all is", first, flush=True)
        if args.lasts:
            return
        hold(cluster, 0, args.patience)
        with growing(cluster, args.rate):
            time.sleep(args.away)
            print(f"one that missed {args.away} s is", comes_back(cluster, args.patience), flush=True)
        if args.held:
            hold(cluster, args.held, 4 * args.patience)
            with growing(cluster, args.rate):
                print(f"one that missed {args.held} MiB is", comes_back(cluster, args.patience), flush=True)
            hold(cluster, args.held, 4 * args.patience)
            print(starts(cluster), flush=True)


if __name__ == "__main__":
    main()

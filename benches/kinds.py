"""Whether memory and cost stay level while a node fills with jobs of each kind. Needs Linux.

python3 benches/kinds.py FOLDER_OF_PROGRAMS [--jobs N] [--seconds N] [--kills] [--queues N] [--only KIND...] [--port N]
"""

import argparse
import itertools
import json
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from cluster import QUEUE, Cluster, read

Json = dict[str, Any]
BATCH = 500
PARTS = 5
PARTITIONS = 8
TURN_S = 30
DAY_MS = 86_400_000
PROJECTS = 50_000


def scattered(number: int, below: int) -> int:
    return number * 2_654_435_761 % below


@dataclass
class Kind:
    """What the job of a number has, and the call with which a worker then ends its lease, if one takes it."""

    fields: Callable[[int], Json] = lambda _: {}
    verdict: tuple[str, Json] | None = None


KINDS = {
    "ready": Kind(),
    "delayed": Kind(lambda _: {"delay_ms": DAY_MS}),
    "parked": Kind(verdict=("park", {"waits": [{"key": "approval", "signal": "approval"}]})),
    "done": Kind(verdict=("ack", {})),
    "scattered": Kind(lambda number: {"delay_ms": DAY_MS + scattered(number, DAY_MS)}),
    "projects": Kind(lambda number: {"project_id": f"p{scattered(number, PROJECTS)}"}),
    "unique": Kind(lambda number: {"unique_key": f"k{number}"}),
    "ordered": Kind(lambda number: {"order_key": f"k{scattered(number, PROJECTS)}"}),
    "chained": Kind(lambda _: {"order_key": "k"}),
    "limited": Kind(lambda _: {"concurrency_key": "k"}),
    "fair": Kind(lambda number: {"fairness_key": f"k{number}"}),
    "choosy": Kind(lambda number: {"project_id": f"p{scattered(number, PROJECTS)}", "requirements": {"gpu": "yes"}}),
    "sticky": Kind(lambda number: {"sticky_key": f"k{number}"}),
}


def post(cluster: Cluster, path: str, body: Json) -> Json:
    headers = {"content-type": "application/json"}
    request = urllib.request.Request(f"{cluster.urls[1]}/api/v1/{path}", json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request, timeout=60) as answer:
        return dict(json.load(answer))


def home_of(cluster: Cluster, queue: str) -> str:
    """Makes the queue. A job's id tells which partition has it."""
    cluster.put_queue(queue)
    (job,) = post(cluster, "jobs", {"jobs": [{"queue": queue}]})["jobs"]
    cluster.bravo("job", "cancel", job["id"])
    return str(job["id"].split("-")[0])


def queues_apart(cluster: Cluster, count: int) -> list[str]:
    """So many queues, each in a partition of its own."""
    homes: dict[str, str] = {}
    names = itertools.chain([QUEUE], (f"{QUEUE}-{number}" for number in itertools.count(1)))
    while len(homes) < count:
        queue = next(names)
        homes.setdefault(home_of(cluster, queue), queue)
    return list(homes.values())


def add(cluster: Cluster, queue: str, kind: Kind, numbers: range) -> None:
    post(cluster, "jobs", {"jobs": [{"queue": queue, "payload": f"{n:0254}", **kind.fields(n)} for n in numbers]})
    left = len(numbers)
    while kind.verdict and left:
        call, fields = kind.verdict
        jobs = post(cluster, f"queues/{queue}/lease", {"worker_id": "w", "max": left, "wait_ms": 30_000})["jobs"]
        items = [{"id": job["id"], "lease_token": job["lease_token"], **fields} for job in jobs]
        post(cluster, f"jobs/{call}", {f"{call}s": items})
        left -= len(jobs)


def work_off(cluster: Cluster, queues: list[str]) -> str:
    before = cluster.cpu_seconds()
    with ThreadPoolExecutor(len(queues)) as threads:
        rate = sum(threads.map(lambda queue: cluster.work_off(TURN_S, queue), queues))
    cost = (cluster.cpu_seconds() - before) / max(rate * TURN_S, 1) * 1e5
    return f"worked off at {rate:.0f} jobs/s, {cost:.1f} CPU-s per 100,000, with {cluster.memory_mib()} MiB"


def counts(cluster: Cluster, queues: list[str]) -> dict[str, int]:
    each = [json.loads(cluster.bravo("queue", "get", queue, "--output", "json")) for queue in queues]
    states = ("ready", "scheduled", "blocked", "leased", "succeeded_total")
    return {state: sum(queue[state] for queue in each) for state in states}


def restart(cluster: Cluster, queues: list[str]) -> str:
    seconds = cluster.restart_s(1)
    return f"ready {seconds:.1f} s after a kill, with {cluster.memory_mib()} MiB: {counts(cluster, queues)}"


def digests(cluster: Cluster) -> str:
    def seconds(*options: str) -> float:
        began = time.monotonic()
        cluster.bravo("cluster", "digest", "--timeout-ms", 600_000, *options)
        return time.monotonic() - began

    return f"a digest takes {seconds():.2f} s, a full one {seconds('--full'):.1f} s"


def listing(cluster: Cluster, project: str, order: str) -> str:
    """What it takes to get all jobs of a project."""
    began, calls, jobs, cursor = time.monotonic(), 0, 0, ""
    while cursor or not calls:
        query = f"project_id={project}&order={order}&limit=100" + (f"&cursor={cursor}" if cursor else "")
        page = json.loads(read(f"{cluster.urls[1]}/api/v1/jobs?{query}"))
        calls, jobs, cursor = calls + 1, jobs + len(page["jobs"]), page["next_cursor"]
    return f"{jobs} jobs of {project}, {order} first, in {calls} calls and {(time.monotonic() - began) * 1e3:.0f} ms"


def measure(cluster: Cluster, queues: list[str], name: str, jobs: int, seconds: int, kills: bool) -> None:
    part, turns = jobs // PARTS, itertools.cycle(queues)
    for end in range(part, jobs + 1, part):
        before = cluster.cpu_seconds()
        for first in range(end - part, end, BATCH):
            add(cluster, next(turns), KINDS[name], range(first, min(first + BATCH, end)))
        cost = f"{(cluster.cpu_seconds() - before) / part * 1e5:.2f} CPU-s per 100,000"
        print(f"{name}, {end} jobs: {cost}, memory {cluster.memory_mib()} MiB", flush=True)
    print(f"{name}: {digests(cluster)}", flush=True)
    print(f"{name}: {restart(cluster, queues)}", flush=True)
    for project, order in (("p7", "oldest"), ("p8", "newest"), ("p9", "oldest")):
        print(f"{name}: {listing(cluster, project, order)}", flush=True)
    worked = 0
    # Each turn also adds a few jobs.
    while worked < seconds and counts(cluster, queues)["ready"] >= BATCH * len(queues):
        print(f"{name}: {work_off(cluster, queues)}", flush=True)
        worked += TURN_S
        if kills:
            print(f"{name}: {restart(cluster, queues)}", flush=True)
    if worked and not kills:
        print(f"{name}: {digests(cluster)}", flush=True)
        print(f"{name}: {restart(cluster, queues)}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--jobs", type=int, default=10_000_000)
    parser.add_argument("--seconds", type=int, default=TURN_S, help="how long workers then take jobs, at most")
    parser.add_argument("--kills", action="store_true", help=f"kill the node after each {TURN_S} s of that work")
    parser.add_argument("--queues", type=int, default=1, choices=range(1, PARTITIONS + 1), help="one to a partition")
    parser.add_argument("--only", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    for name in args.only:
        with ExitStack() as stack:
            cluster = Cluster(args.programs.resolve(), args.port, 1, stack)
            measure(cluster, queues_apart(cluster, args.queues), name, args.jobs, args.seconds, args.kills)


if __name__ == "__main__":
    main()

"""What a queue notices while something happens to a whole backlog in its partition. Needs Linux.

python3 benches/at_once.py FOLDER_OF_PROGRAMS [--jobs N] [--rate N] [--jitter-ms N] [--deadline-s N] [--nodes N]
    [--port N]
"""

import argparse
import itertools
import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path

from cluster import QUEUE, Cluster, read
from kinds import BATCH, home_of, post, scattered

DELAY_MS = 100


def neighbour_of_backlog(cluster: Cluster) -> str:
    home, names = home_of(cluster, QUEUE), (f"neighbour-{number}" for number in itertools.count())
    return next(name for name in names if home_of(cluster, name) == home)


def count(cluster: Cluster, state: str) -> int:
    return int(json.loads(read(f"{cluster.urls[1]}/api/v1/queues/{QUEUE}"))[state])


def delayed_job(cluster: Cluster, queue: str) -> tuple[float, float]:
    """How many ms its enqueue took, and how many it came too late."""
    began = time.monotonic()
    post(cluster, "jobs", {"jobs": [{"queue": queue, "delay_ms": DELAY_MS}]})
    enqueued = time.monotonic()
    while not (jobs := post(cluster, f"queues/{queue}/lease", {"worker_id": "w", "wait_ms": 30_000})["jobs"]):
        pass
    came = time.monotonic()
    post(cluster, "jobs/ack", {"acks": [{"id": job["id"], "lease_token": job["lease_token"]} for job in jobs]})
    return (enqueued - began) * 1e3, (came - began) * 1e3 - DELAY_MS


def spread(values: tuple[float, ...]) -> str:
    ordered = sorted(values)
    return f"{ordered[len(ordered) // 2]:.0f}/{ordered[len(ordered) * 99 // 100]:.0f}/{ordered[-1]:.0f}"


def observe(cluster: Cluster, neighbour: str, name: str, happen: Callable[[], None]) -> None:
    began = time.monotonic()
    with ThreadPoolExecutor(1) as thread:
        happening = thread.submit(happen)
        jobs = [delayed_job(cluster, neighbour)]
        while not happening.done():
            jobs.append(delayed_job(cluster, neighbour))
        happening.result()
    enqueues, lateness = zip(*jobs, strict=True)
    print(
        f"{name}: {time.monotonic() - began:.0f} s, {cluster.memory_mib()} MiB; beside it, ms at p50/p99/most: "
        f"enqueue {spread(enqueues)}, too late {spread(lateness)}",
        flush=True,
    )


def until_none(cluster: Cluster, state: str) -> None:
    while count(cluster, state):
        time.sleep(0.5)


def rfc3339(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).isoformat(timespec="milliseconds")


def fill(cluster: Cluster, jobs: int, due: float, jitter_ms: int, deadline: float) -> None:
    times = [rfc3339(due + ms / 1e3) for ms in range(jitter_ms + 1)]
    alike = {"queue": QUEUE, "deadline": rfc3339(deadline)}

    def add(first: int) -> None:
        numbers = range(first, first + BATCH)
        batch = [alike | {"payload": f"{n:0254}", "run_at": times[scattered(n, len(times))]} for n in numbers]
        post(cluster, "jobs", {"jobs": batch})

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(add, range(0, jobs, BATCH)))


def sweep(cluster: Cluster, action: str) -> None:
    cluster.bravo("queue", action, QUEUE, "--timeout-ms", 600_000)


def bulk(cluster: Cluster, action: str) -> None:
    cluster.bravo("bulk", action, "jobs", "--filter", f"queue = {QUEUE}")


def sleep_until(at: float) -> None:
    if at < time.time():
        raise RuntimeError("the step before took too long: lower --rate")
    time.sleep(at - time.time())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--jobs", type=int, default=10_000_000)
    parser.add_argument("--rate", type=int, default=80_000, help="jobs a second that come, and become due, at least")
    parser.add_argument("--jitter-ms", type=int, default=0, help="they become due in no order within so long")
    parser.add_argument("--deadline-s", type=int, help="how long they may take to become due, if not by the rate")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    with ExitStack() as stack:
        cluster = Cluster(args.programs.resolve(), args.port, args.nodes, stack)
        neighbour = neighbour_of_backlog(cluster)
        due = round(time.time() + 5 + args.jobs / args.rate)
        deadline = due + (args.deadline_s or args.jobs // args.rate)
        observe(cluster, neighbour, "nothing", lambda: time.sleep(5))
        observe(cluster, neighbour, "they come", lambda: fill(cluster, args.jobs, due, args.jitter_ms, deadline))
        sleep_until(due)
        observe(cluster, neighbour, "they become due", lambda: until_none(cluster, "scheduled"))
        sleep_until(deadline)
        observe(cluster, neighbour, "their deadline passes", lambda: until_none(cluster, "ready"))
        observe(cluster, neighbour, "redrive", lambda: sweep(cluster, "redrive"))
        observe(cluster, neighbour, "bulk cancel", lambda: bulk(cluster, "cancel"))
        observe(cluster, neighbour, "bulk retry", lambda: bulk(cluster, "retry"))
        observe(cluster, neighbour, "purge", lambda: sweep(cluster, "purge"))


if __name__ == "__main__":
    main()

"""What each call takes while a thousand jobs wait, and while very many do. Needs Linux.

python3 benches/calls.py FOLDER_OF_PROGRAMS [--jobs N] [--only KIND...] [--port N]
"""

import argparse
import json
import statistics
import time
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from cluster import QUEUE, Cluster
from kinds import BATCH, KINDS, Json, Kind, add, post

FEW = 1_000
TRIES = 5
IDLE_S = 3
READS = (
    f"queues/{QUEUE}",
    "queues",
    "cluster",
    "workers",
    "approvals",
    "questions",
    "scaling",
    "load",
    "workflows",
    "jobs",
    "jobs?order=newest",
    f"jobs?queue={QUEUE}&state=ready",
    f"jobs?queue={QUEUE}&state=dead",
    "jobs?state=leased",
    "jobs?queue=other",
)


def call(cluster: Cluster, method: str, path: str, body: Json | None = None) -> Json:
    data = None if body is None else json.dumps(body).encode()
    headers = {"content-type": "application/json"}
    request = urllib.request.Request(f"{cluster.urls[1]}/api/v1/{path}", data, headers, method=method)
    with urllib.request.urlopen(request, timeout=60) as answer:
        return dict(json.loads(answer.read() or "{}"))


def median_ms(work: Callable[[], object]) -> float:
    def once() -> float:
        began = time.monotonic()
        work()
        return (time.monotonic() - began) * 1e3

    return statistics.median(once() for _ in range(TRIES))


def idle_ms(cluster: Cluster) -> float:
    """CPU time in a second, at the quietest of some moments: a snapshot may still be written."""

    def once() -> float:
        before = cluster.cpu_seconds()
        time.sleep(IDLE_S)
        return (cluster.cpu_seconds() - before) / IDLE_S * 1e3

    return min(once() for _ in range(3))


def measure(cluster: Cluster, kind: Kind, jobs: int) -> dict[str, float]:
    def enqueue(fields: Json) -> str:
        return str(post(cluster, "jobs", {"jobs": [{"queue": QUEUE, **fields}]})["jobs"][0]["id"])

    def pass_through() -> None:
        """A job without keys or requirements comes, and a worker without labels gets one."""
        enqueue({})
        (job,) = post(cluster, f"queues/{QUEUE}/lease", {"worker_id": "w", "max": 1, "wait_ms": 30_000})["jobs"]
        post(cluster, "jobs/ack", {"acks": [{"id": job["id"], "lease_token": job["lease_token"]}]})

    def cancel_and_retry() -> None:
        for action in ("cancel", "retry"):
            post(cluster, f"jobs/{last}/{action}", {})

    def pause_and_resume() -> None:
        for action in ("pause", "resume"):
            post(cluster, f"queues/{QUEUE}/{action}", {})

    def set_quota() -> None:
        call(cluster, "PUT", "quotas/p7", {"jobs_max": 1_000_000_000})
        call(cluster, "GET", "quotas/p7")
        call(cluster, "DELETE", "quotas/p7")

    last = enqueue(kind.fields(jobs))
    calls: dict[str, Callable[[], object]] = {f"GET {path}": partial(call, cluster, "GET", path) for path in READS}
    calls |= {
        "GET /metrics": lambda: urllib.request.urlopen(f"{cluster.urls[1]}/metrics").read(),
        "why the last job waits": partial(call, cluster, "GET", f"jobs/{last}/why"),
        "cancel and retry it": cancel_and_retry,
        "enqueue, lease and ack": pass_through,
        "pause and resume": pause_and_resume,
        "redrive none": partial(post, cluster, f"queues/{QUEUE}/redrive", {}),
        "configure the queue": partial(call, cluster, "PUT", f"queues/{QUEUE}", {"max_ready": 1_000_000_000}),
        "set, read and remove a quota": set_quota,
    }
    return {"idle, CPU time in a second": idle_ms(cluster)} | {name: median_ms(work) for name, work in calls.items()}


def fill(cluster: Cluster, kind: Kind, numbers: range) -> None:
    for first in numbers[::BATCH]:
        add(cluster, QUEUE, kind, range(first, min(first + BATCH, numbers.stop)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--jobs", type=int, default=10_000_000)
    parser.add_argument("--only", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    for name in args.only:
        with ExitStack() as stack:
            cluster, kind = Cluster(args.programs.resolve(), args.port, 1, stack), KINDS[name]
            fill(cluster, kind, range(FEW))
            few = measure(cluster, kind, FEW)
            fill(cluster, kind, range(FEW, args.jobs))
            many = measure(cluster, kind, args.jobs)
            print(f"{name}: ms with {FEW} jobs, and with {args.jobs}; at most {cluster.memory_mib()} MiB", flush=True)
            for what, ms in few.items():
                print(f"  {ms:9.1f} {many[what]:9.1f}  {what}", flush=True)


if __name__ == "__main__":
    main()

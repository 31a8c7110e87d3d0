"""What others notice while very many runs or workflows of their partition wake within a short time. Needs Linux.

python3 benches/sleepers.py FOLDER_OF_PROGRAMS runs|workflows [--count N] [--rate N] [--jitter-ms N] [--nodes N]
    [--port N]
"""

import argparse
import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from at_once import observe, rfc3339, sleep_until, until_none
from cluster import QUEUE, Cluster, read
from kinds import BATCH, post, scattered

NEIGHBOUR = "neighbour"
#: Timers side by side in one workflow.
TIMERS = 10


def add_runs(cluster: Cluster, times: list[float]) -> None:
    post(cluster, "jobs", {"jobs": [{"queue": QUEUE, "payload": f"{0:0254}"}] * len(times)})
    while times:
        lease = {"worker_id": "w", "max": len(times), "wait_ms": 30_000}
        parks = [
            {"id": job["id"], "lease_token": job["lease_token"], "waits": [{"key": "k", "until": rfc3339(times.pop())}]}
            for job in post(cluster, f"queues/{QUEUE}/lease", lease)["jobs"]
        ]
        post(cluster, "jobs/park", {"parks": parks})


def add_workflows(cluster: Cluster, times: list[float]) -> None:
    for first in range(0, len(times), TIMERS):
        waits = [max(1, round((at - time.time()) * 1e3)) for at in times[first : first + TIMERS]]
        tasks = [{"id": f"t{place}", "timer_ms": ms} for place, ms in enumerate(waits)]
        post(cluster, "workflows", {"name": "sleeper", "tasks": tasks})


def until_no_run_sleeps(cluster: Cluster) -> None:
    until_none(cluster, "blocked")


def until_no_workflow_runs(cluster: Cluster) -> None:
    while json.loads(read(f"{cluster.urls[1]}/api/v1/workflows?status=running&limit=1"))["workflows"]:
        time.sleep(0.5)


KINDS = {
    "runs": (add_runs, until_no_run_sleeps),
    "workflows": (add_workflows, until_no_workflow_runs),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("kind", choices=KINDS)
    parser.add_argument("--count", type=int, default=1_000_000, help=f"timers; a workflow has {TIMERS}")
    parser.add_argument("--rate", type=int, default=12_000, help="timers a second that are set, at least")
    parser.add_argument("--jitter-ms", type=int, default=5_000, help="they end in no order within so long")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    add, until_awake = KINDS[args.kind]
    with ExitStack() as stack:
        cluster = Cluster(args.programs.resolve(), args.port, args.nodes, stack, {"BRAVO_CLUSTER__PARTITIONS": "1"})
        cluster.put_queue(NEIGHBOUR)
        due = round(time.time() + 5 + args.count / args.rate)

        def add_batch(first: int) -> None:
            add(cluster, [due + scattered(n, args.jitter_ms + 1) / 1e3 for n in range(first, first + BATCH)])

        def fill() -> None:
            with ThreadPoolExecutor(4) as threads:
                list(threads.map(add_batch, range(0, args.count, BATCH)))

        observe(cluster, NEIGHBOUR, "they fall asleep", fill)
        sleep_until(due)
        observe(cluster, NEIGHBOUR, "they wake", lambda: until_awake(cluster))


if __name__ == "__main__":
    main()

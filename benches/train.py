"""Usual work at three nodes, from which the compiler learns what code is hot: see scripts/package/train.sh.

python3 benches/train.py FOLDER_OF_PROGRAMS [--seconds N] [--port N]

What no load here reaches is compiled for size.
"""

import argparse
import json
import os
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

from against import LOADS
from cluster import QUEUE, Cluster, read
from kinds import BATCH, KINDS, add
from traces import receiver

TEMPLATES = Path(__file__).resolve().parents[1] / "deploy/templates"
MORE_LOADS = ["--batch 64 --transport rest", "--batch 64 --payload 4096", "--mode read", "--mode workflow"]
TRACED_LOADS = ["--batch 64", "--batch 64 --traceparent", "--batch 1 --traceparent"]
WORK_OFF = f"--mode mixed --batch 64 --rate 64 --queue {QUEUE}"
TASKS = [
    {"id": "plan", "queue": QUEUE, "input": "{{ input }}"},
    {"id": "write", "queue": QUEUE, "depends_on": ["plan"], "foreach": "input.parts", "input": {"part": "{{ item }}"}},
    {"id": "test", "queue": QUEUE, "depends_on": ["write"], "input": {"parts": "{{ tasks.write.result }}"}},
]


@contextmanager
def nodes(args: argparse.Namespace, **variables: str) -> Iterator[Cluster]:
    """A cluster that is stopped in order, since a process writes its counts when it exits."""
    with ExitStack() as stack:
        cluster = Cluster(args.programs.resolve(), args.port, 3, stack, variables)
        yield cluster
        for id in list(cluster.nodes):
            cluster.stop(id)


def load(cluster: Cluster, seconds: int, *loads: str) -> None:
    for options in loads:
        cluster.bravo("bench", "--seconds", seconds, "--warmup", 0, *options.split())
        read(f"{cluster.urls[1]}/metrics")


def usual(args: argparse.Namespace) -> None:
    with nodes(args) as cluster:
        cluster.bravo("template", "apply", TEMPLATES)
        load(cluster, args.seconds * 3, *LOADS.values())
        load(cluster, args.seconds, *MORE_LOADS)
        (cluster.folder / "artifact").write_bytes(os.urandom(64 << 20))
        cluster.bravo("artifact", "put", "shop", "app.zip", "artifact")
        cluster.bravo("artifact", "get", "shop", "app.zip")


def beyond_memory(args: argparse.Namespace) -> None:
    with nodes(args, BRAVO_STORAGE__MEMORY_BYTES_MAX=str(64 << 20)) as cluster:
        load(cluster, args.seconds * 2, f"--mode enqueue --batch 64 --queue {QUEUE}")
        cluster.stop(3)
        cluster.start(3)
        read(f"{cluster.urls[3]}/ready")
        cluster.bravo("job", "list", "--filter", "error ~ timeout")
        cluster.bravo("cluster", "digest")
        cluster.bravo("cluster", "backup", "all.backup")
        load(cluster, args.seconds * 2, WORK_OFF)


def scattered_keys(args: argparse.Namespace) -> None:
    with nodes(args, BRAVO_STORAGE__MEMORY_BYTES_MAX=str(32 << 20)) as cluster:
        for first in range(0, args.seconds * 100_000, BATCH):
            add(cluster, QUEUE, KINDS["unique"], range(first, first + BATCH))
        load(cluster, args.seconds, WORK_OFF)


def workflows(args: argparse.Namespace) -> None:
    with nodes(args) as cluster, ThreadPoolExecutor(16) as callers:

        def start(number: int) -> None:
            body = {"name": "app", "project_id": f"p{number % 500}", "input": {"parts": [1, 2, 3]}, "tasks": TASKS}
            url, headers = f"{cluster.urls[number % 3 + 1]}/api/v1/workflows", {"content-type": "application/json"}
            urllib.request.urlopen(urllib.request.Request(url, json.dumps(body).encode(), headers), timeout=60).close()

        list(callers.map(start, range(args.seconds * 2000)))
        load(cluster, args.seconds * 2, WORK_OFF)
        cluster.bravo("workflow", "list")


def traced(args: argparse.Namespace) -> None:
    with nodes(args, OTEL_EXPORTER_OTLP_ENDPOINT=receiver()) as cluster:
        load(cluster, args.seconds, *TRACED_LOADS)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--seconds", type=int, default=4, help="of the shortest loads")
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    for work in (usual, beyond_memory, scattered_keys, workflows, traced):
        work(args)


if __name__ == "__main__":
    main()

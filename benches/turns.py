"""Loads at several clusters, of which one runs at a time.

A machine's speed changes from second to second by more than most changes gain. So clusters take turns of a tenth of a
second, in which the others and their loads are stopped: all meet the same machine, and none works in another's time.

Latencies mean nothing here.
"""

import itertools
import json
import os
import signal
import statistics
import subprocess
import time
from contextlib import ExitStack
from functools import cached_property
from typing import Any, NamedTuple

from cluster import Cluster

TURN_SECONDS = 0.1
WARMUP_SECONDS = 1
# Being stopped must not start elections.
PATIENT = {"BRAVO_RAFT__ELECTION_TIMEOUT_MIN_MS": "1500", "BRAVO_RAFT__ELECTION_TIMEOUT_MAX_MS": "1750"}


class Speed(NamedTuple):
    """Of one cluster in its own turns."""

    jobs_per_second: float
    cpu_seconds_per_100k: float


class Load:
    """`bravo bench` at one of so many clusters. By the wall clock it lasts for the turns of all."""

    def __init__(self, cluster: Cluster, options: list[str], seconds: int, among: int, stack: ExitStack) -> None:
        self.nodes, self.among = list(cluster.nodes.values()), among
        pids = ",".join(str(node.pid) for node in self.nodes)
        times = ["--seconds", str(seconds * among), "--warmup", str(WARMUP_SECONDS * among)]
        line = [str(cluster.programs / "bravo"), "--output", "json", "bench", "--daemon-pids", pids, *times, *options]
        environment = os.environ | {"BRAVO_SERVER": ",".join(cluster.urls.values())}
        self.process = stack.enter_context(subprocess.Popen(line, env=environment, stdout=subprocess.PIPE))
        stack.callback(self.process.kill)
        stack.callback(self.send, signal.SIGCONT)
        self.send(signal.SIGSTOP)

    def send(self, number: signal.Signals) -> None:
        for process in [*self.nodes, self.process]:
            process.send_signal(number)

    @cached_property
    def report(self) -> dict[str, Any]:
        """Waits for the end of the load."""
        return dict(json.loads(self.process.communicate()[0]))

    def speed(self) -> Speed:
        report = self.report
        if report["errors"]:
            raise SystemExit(f"calls failed: {report['errors']}")
        rate = report["enqueued_per_second" if report["mode"] == "enqueue" else "finished_per_second"]
        return Speed(rate * self.among, report["daemon_cpu_seconds_per_100k_jobs"])


def take_turns(options: dict[Cluster, list[str]], seconds: int) -> dict[Cluster, Speed]:
    """Measures each cluster for so long under its options of `bravo bench`."""
    with ExitStack() as stack:
        loads = {cluster: Load(cluster, own, seconds, len(options), stack) for cluster, own in options.items()}
        began = time.monotonic()
        for turn, load in enumerate(itertools.cycle(loads.values()), 1):
            if all(one.process.poll() is not None for one in loads.values()):
                break
            load.send(signal.SIGCONT)
            time.sleep(max(0, began + turn * TURN_SECONDS - time.monotonic()))
            if len(loads) > 1:
                load.send(signal.SIGSTOP)
        return {cluster: load.speed() for cluster, load in loads.items()}


def change(pairs: list[tuple[float, float]]) -> str:
    """How the first of each pair differs from the second, with the standard error of that over the rounds."""
    changes = [figure / other - 1 for figure, other in pairs]
    error = f" ± {statistics.stdev(changes) / len(changes) ** 0.5:.1%}" if len(changes) > 1 else ""
    return f"{statistics.mean(changes):+.1%}{error}"

"""What traces cost: `bravo bench` at four clusters of three, without and with a traceparent, and export.

python3 benches/traces.py FOLDER_OF_PROGRAMS [--rounds N] [--seconds N] [--port N] [options of bravo bench]

A machine's speed changes from second to second by more than traces cost. So the clusters take turns of a tenth of a
second, in which the others and their load are stopped: all meet the same machine, and none does its work in another's
time. Each round has new clusters, so that their states do not grow apart.
"""

import argparse
import http.server
import itertools
import json
import os
import random
import re
import signal
import statistics
import subprocess
import threading
import time
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

# Whether the producer sends a traceparent, and whether the nodes export.
CASES = {"neither": (False, False), "export": (False, True), "traceparent": (True, False), "both": (True, True)}
COMPARISONS = {
    "export, of jobs without a traceparent": ("export", "neither"),
    "export, of jobs with a traceparent": ("both", "traceparent"),
    "a traceparent, without export": ("traceparent", "neither"),
    "both against neither": ("both", "neither"),
}
TURN_SECONDS = 0.1
WARMUP_SECONDS = 1
# Being stopped must not start elections.
PATIENT = {"BRAVO_RAFT__ELECTION_TIMEOUT_MIN_MS": "1500", "BRAVO_RAFT__ELECTION_TIMEOUT_MAX_MS": "1750"}


class Figures(NamedTuple):
    """Of one cluster in one round."""

    jobs_per_second: float
    cpu_seconds_per_100k: float
    spans_sent: int
    spans_dropped: int


class Discarding(http.server.BaseHTTPRequestHandler):
    """A receiver of OTLP over HTTP that reads all and keeps nothing."""

    protocol_version = "HTTP/1.1"
    buffer = memoryview(bytearray(1 << 18))

    def do_POST(self) -> None:
        left = int(self.headers["content-length"])
        while left and (count := self.rfile.readinto(self.buffer[:left])):
            left -= count
        self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")


def read(url: str) -> str:
    """A page of a node, once that is there and content."""
    deadline = time.monotonic() + 60
    while True:
        try:
            with urllib.request.urlopen(url, timeout=10) as answer:
                return str(answer.read().decode())
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


class Cluster:
    """Three nodes in one process, and their load. Both end with the stack."""

    def __init__(self, programs: Path, port: int, variables: dict[str, str], stack: ExitStack) -> None:
        self.programs, self.stack = programs, stack
        self.processes: list[subprocess.Popen[bytes]] = []
        self.urls = [f"http://127.0.0.1:{port + 10 * node}" for node in range(3)]
        dev = ["bravod", "dev", "--nodes", "3", "--port", str(port)]
        self.nodes = self.start(dev, variables | PATIENT | {"RUST_LOG": "off"}, subprocess.DEVNULL)

    def start(self, line: list[str], variables: dict[str, str], output: int) -> subprocess.Popen[bytes]:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("OTEL_")} | variables
        process = subprocess.Popen([self.programs / line[0], *line[1:]], env=environment, stdout=output)
        self.processes.append(self.stack.enter_context(process))
        self.stack.callback(process.send_signal, signal.SIGCONT)
        self.stack.callback(process.terminate)
        return process

    def begin(self, seconds: int, options: list[str]) -> None:
        """Starts the load. By the wall clock it lasts for the turns of all clusters."""
        times = ["--seconds", str(seconds * len(CASES)), "--warmup", str(WARMUP_SECONDS * len(CASES))]
        line = ["bravo", "--output", "json", "bench", "--daemon-pids", str(self.nodes.pid), *times, *options]
        self.load = self.start(line, {"BRAVO_SERVER": ",".join(self.urls)}, subprocess.PIPE)

    def send(self, number: signal.Signals) -> None:
        for process in self.processes:
            process.send_signal(number)

    def figures(self) -> Figures:
        report = json.loads(self.load.communicate()[0])
        if report["errors"]:
            raise SystemExit(f"calls failed: {report['errors']}")
        metrics = read(f"{self.urls[0]}/metrics")
        sent, dropped = (
            sum(map(int, re.findall(rf"^bravo_otlp_{what}_total\S* (\d+)", metrics, re.MULTILINE)))
            for what in ("sent", "dropped")
        )
        rate = report["finished_per_second"] * len(CASES)
        return Figures(rate, report["daemon_cpu_seconds_per_100k_jobs"], sent, dropped)


def take_turns(clusters: list[Cluster]) -> None:
    """Lets one cluster run at a time, until all loads have ended."""
    for cluster in clusters:
        cluster.send(signal.SIGSTOP)
    began = time.monotonic()
    for turn, cluster in enumerate(itertools.cycle(clusters), 1):
        if all(one.load.poll() is not None for one in clusters):
            break
        cluster.send(signal.SIGCONT)
        time.sleep(max(0, began + turn * TURN_SECONDS - time.monotonic()))
        cluster.send(signal.SIGSTOP)
    for cluster in clusters:
        cluster.send(signal.SIGCONT)


def one_round(args: argparse.Namespace, options: list[str], endpoint: str) -> dict[str, Figures]:
    with ExitStack() as stack:
        on = {"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": endpoint}
        clusters = {
            case: Cluster(args.programs, args.port + 100 * number, on if CASES[case][1] else {}, stack)
            for number, case in enumerate(random.sample(list(CASES), len(CASES)))
        }
        for url in (url for cluster in clusters.values() for url in cluster.urls):
            read(f"{url}/ready")
        for case, cluster in clusters.items():
            cluster.begin(args.seconds, [*options, "--traceparent"] if CASES[case][0] else options)
        take_turns(list(clusters.values()))
        return {case: clusters[case].figures() for case in CASES}


def change(pairs: list[tuple[float, float]]) -> str:
    """How the first of each pair differs from the second, with the standard error of that over the rounds."""
    changes = [figure / other - 1 for figure, other in pairs]
    return f"{statistics.mean(changes):+.1%} ± {statistics.stdev(changes) / len(changes) ** 0.5:.1%}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--rounds", type=int, default=8, help="two or more")
    parser.add_argument("--seconds", type=int, default=4, help="for which each cluster is measured in a round")
    parser.add_argument("--port", type=int, default=17700)
    args, options = parser.parse_known_args()
    receiver = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Discarding)
    threading.Thread(target=receiver.serve_forever, daemon=True).start()
    rounds = []
    for _ in range(args.rounds):
        rounds.append(one_round(args, options, f"http://127.0.0.1:{receiver.server_port}/v1/traces"))
        print(", ".join(f"{case} {figures.jobs_per_second:.0f}" for case, figures in rounds[-1].items()), flush=True)
    for case in CASES:
        rates, cpus, sent, dropped = zip(*(found[case] for found in rounds), strict=True)
        means = f"{statistics.mean(rates):.0f} jobs/s, {statistics.mean(cpus):.2f} CPU-s of the nodes per 100,000"
        print(f"{case}: {means}; {sum(sent)} spans sent, {sum(dropped)} dropped")
    for name, (case, other) in COMPARISONS.items():
        rate, cpu = (change([(found[case][n], found[other][n]) for found in rounds]) for n in (0, 1))
        print(f"{name}: jobs/s {rate}, CPU-s {cpu}")


if __name__ == "__main__":
    main()

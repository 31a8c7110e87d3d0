"""What traces cost: `bravo bench` in short turns at clusters of three that run side by side, without and with them.

python3 benches/traces.py FOLDER_OF_PROGRAMS [--rounds N] [--port N] [options of bravo bench]
"""

import argparse
import http.server
import itertools
import json
import os
import re
import statistics
import subprocess
import threading
import time
import urllib.request
from contextlib import ExitStack
from pathlib import Path

# Whether the producer sends a traceparent, and whether the nodes export.
CASES = {"off": (False, False), "traceparent alone": (True, False), "traces on": (True, True)}


class Discarding(http.server.BaseHTTPRequestHandler):
    """A receiver of OTLP over HTTP that takes all and keeps nothing."""

    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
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
    """Three nodes in one process, which ends with the stack."""

    def __init__(self, programs: Path, port: int, variables: dict[str, str], stack: ExitStack) -> None:
        self.programs = programs
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("OTEL_")}
        self.urls = [f"http://127.0.0.1:{port + 10 * node}" for node in range(3)]
        dev = [str(programs / "bravod"), "dev", "--nodes", "3", "--port", str(port)]
        environment = self.environment | variables | {"RUST_LOG": "off"}
        self.nodes = stack.enter_context(subprocess.Popen(dev, env=environment, stdout=subprocess.DEVNULL))
        stack.callback(self.nodes.terminate)
        for url in self.urls:
            read(f"{url}/ready")

    def turn(self, options: list[str]) -> tuple[float, float]:
        """Jobs a second, and CPU-seconds of the nodes for 100,000."""
        bench = [str(self.programs / "bravo"), "--output", "json", "bench", "--daemon-pids", str(self.nodes.pid)]
        line = [*bench, "--seconds", "2", "--warmup", "1", *options]
        report = json.loads(subprocess.check_output(line, env=self.environment | {"BRAVO_SERVER": ",".join(self.urls)}))
        return report["finished_per_second"], report["daemon_cpu_seconds_per_100k_jobs"]

    def spans(self, what: str) -> int:
        found = re.findall(rf"^bravo_otlp_{what}_total\S* (\d+)", read(f"{self.urls[0]}/metrics"), re.MULTILINE)
        return sum(map(int, found))


def against(figures: list[float], off: list[float]) -> str:
    """The mean, and how it differs from that without traces, with the standard error of that over the rounds."""
    mean = statistics.mean(off)
    differences = [(figure - other) / mean for figure, other in zip(figures, off, strict=True)]
    error = statistics.stdev(differences) / len(off) ** 0.5
    return f"{statistics.mean(figures):.5g} ({statistics.mean(differences):+.1%} ± {error:.1%})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--rounds", type=int, default=24)
    parser.add_argument("--port", type=int, default=17700)
    args, options = parser.parse_known_args()
    receiver = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Discarding)
    threading.Thread(target=receiver.serve_forever, daemon=True).start()
    on = {"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": f"http://127.0.0.1:{receiver.server_port}/v1/traces"}
    with ExitStack() as stack:
        clusters = {
            case: Cluster(args.programs, args.port + 100 * number, on if exports else {}, stack)
            for number, (case, (_, exports)) in enumerate(CASES.items())
        }
        found: dict[str, list[tuple[float, float]]] = {case: [] for case in CASES}
        orders = itertools.cycle(itertools.permutations(CASES))
        for case in itertools.chain.from_iterable(itertools.islice(orders, args.rounds)):
            found[case].append(clusters[case].turn([*options, "--traceparent"] if CASES[case][0] else options))
        for case, turns in found.items():
            rate, cpu = (against([turn[n] for turn in turns], [turn[n] for turn in found["off"]]) for n in (0, 1))
            sent, dropped = map(clusters[case].spans, ("sent", "dropped"))
            print(f"{case}: {rate} jobs/s, {cpu} CPU-s per 100,000; {sent} spans sent, {dropped} dropped")


if __name__ == "__main__":
    main()

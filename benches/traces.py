"""What traces cost: `bravo bench` at new clusters of three, by turns without and with them.

python3 benches/traces.py FOLDER_OF_PROGRAMS [--rounds N] [--port N] [options of bravo bench]
"""

import argparse
import http.server
import json
import os
import re
import statistics
import subprocess
import threading
import time
import urllib.request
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


def measure(programs: Path, port: int, options: list[str], variables: dict[str, str]) -> list[float]:
    """Jobs a second, CPU-seconds of the nodes for 100,000, and spans that were sent and dropped."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("OTEL_")}
    urls = [f"http://127.0.0.1:{port + 10 * node}" for node in range(3)]
    dev = [str(programs / "bravod"), "dev", "--nodes", "3", "--port", str(port)]
    with subprocess.Popen(dev, env=environment | variables | {"RUST_LOG": "off"}, stdout=subprocess.DEVNULL) as nodes:
        try:
            for url in urls:
                read(f"{url}/ready")
            bench = [str(programs / "bravo"), "--output", "json", "bench", "--daemon-pids", str(nodes.pid), *options]
            report = json.loads(subprocess.check_output(bench, env=environment | {"BRAVO_SERVER": ",".join(urls)}))
            metrics = read(f"{urls[0]}/metrics")
        finally:
            nodes.terminate()
    counts = (re.findall(rf"^bravo_otlp_{what}_total\S* (\d+)", metrics, re.MULTILINE) for what in ("sent", "dropped"))
    spans = [sum(map(int, found)) for found in counts]
    return [report["finished_per_second"], report["daemon_cpu_seconds_per_100k_jobs"], *spans]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--port", type=int, default=17700)
    args, options = parser.parse_known_args()
    receiver = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Discarding)
    threading.Thread(target=receiver.serve_forever, daemon=True).start()
    on = {"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": f"http://127.0.0.1:{receiver.server_port}/v1/traces"}
    found: dict[str, list[list[float]]] = {case: [] for case in CASES}
    for _ in range(args.rounds):
        for case, (sends, exports) in CASES.items():
            own = [*options, "--traceparent"] if sends else options
            found[case].append(measure(args.programs, args.port, own, on if exports else {}))
    print(f"{'medians':<18}{'jobs/s':>9}{'of off':>8}{'CPU-s/100k':>12}{'spans sent':>12}{'dropped':>9}")
    off = statistics.median(figures[0] for figures in found["off"])
    for case, rounds in found.items():
        rate, cpu, sent, dropped = map(statistics.median, zip(*rounds, strict=True))
        print(f"{case:<18}{rate:>9.0f}{rate / off:>8.1%}{cpu:>12.2f}{sent:>12.0f}{dropped:>9.0f}")


if __name__ == "__main__":
    main()

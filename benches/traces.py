"""What traces cost: `bravo bench` at four clusters of three, without and with a traceparent, and export.

python3 benches/traces.py FOLDER_OF_PROGRAMS [--rounds N] [--seconds N] [--port N] [options of bravo bench]

The clusters take turns (turns.py). Each round has new ones, so that their states do not grow apart.
"""

import argparse
import random
import re
import socket
import socketserver
import statistics
import threading
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

from cluster import Cluster, read
from turns import PATIENT, change, take_turns

# Whether the producer sends a traceparent, and whether the nodes export.
CASES = {"neither": (False, False), "export": (False, True), "traceparent": (True, False), "both": (True, True)}
COMPARISONS = {
    "export, of jobs without a traceparent": ("export", "neither"),
    "export, of jobs with a traceparent": ("both", "traceparent"),
    "a traceparent, without export": ("traceparent", "neither"),
    "both against neither": ("both", "neither"),
}


class Figures(NamedTuple):
    """Of one cluster in one round."""

    jobs_per_second: float
    cpu_seconds_per_100k: float
    spans_sent: int
    spans_dropped: int


class Discarding(socketserver.BaseRequestHandler):
    """A receiver of OTLP over HTTP. It shares the nodes' cores, so it does no more than take the bytes and answer."""

    buffer = bytearray(4 << 20)

    def handle(self) -> None:
        # Nodes are killed at the end of a round.
        with suppress(ConnectionError):
            self.answer_all()

    def answer_all(self) -> None:
        begun = b""
        while more := self.request.recv(1024):
            begun += more
            head, is_whole, body = begun.partition(b"\r\n\r\n")
            if is_whole:
                if left := int(head.partition(b"content-length:")[2].split()[0]) - len(body):
                    self.request.recv_into(self.buffer, left, socket.MSG_WAITALL | socket.MSG_TRUNC)
                self.request.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
                begun = b""


def receiver() -> str:
    """The address of one that lasts as long as this process."""
    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Discarding)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_address[1]}"


def spans(cluster: Cluster, what: str) -> int:
    metrics = "".join(read(f"{url}/metrics") for url in cluster.urls.values())
    return sum(map(int, re.findall(rf"^bravo_otlp_{what}_total\S* (\d+)", metrics, re.MULTILINE)))


def one_round(args: argparse.Namespace, options: list[str], endpoint: str) -> dict[str, Figures]:
    with ExitStack() as stack:
        clusters, loads = {}, {}
        for number, case in enumerate(random.sample(list(CASES), len(CASES))):
            has_parent, exports = CASES[case]
            variables = PATIENT | ({"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": endpoint} if exports else {})
            clusters[case] = Cluster(args.programs.resolve(), args.port + 100 * number, 3, stack, variables)
            loads[clusters[case]] = [*options, "--traceparent"] if has_parent else options
        speeds = take_turns(loads, args.seconds)
        return {
            case: Figures(*speeds[one], spans(one, "sent"), spans(one, "dropped")) for case, one in clusters.items()
        }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--rounds", type=int, default=8, help="two or more")
    parser.add_argument("--seconds", type=int, default=4, help="for which each cluster is measured in a round")
    parser.add_argument("--port", type=int, default=17700)
    args, options = parser.parse_known_args()
    endpoint = f"{receiver()}/v1/traces"
    rounds = []
    for _ in range(args.rounds):
        rounds.append(one_round(args, options, endpoint))
        print(", ".join(f"{case} {rounds[-1][case].jobs_per_second:.0f}" for case in CASES), flush=True)
    for case in CASES:
        rates, cpus, sent, dropped = zip(*(found[case] for found in rounds), strict=True)
        means = f"{statistics.mean(rates):.0f} jobs/s, {statistics.mean(cpus):.2f} CPU-s of the nodes per 100,000"
        print(f"{case}: {means}; {sum(sent)} spans sent, {sum(dropped)} dropped")
    for name, (case, other) in COMPARISONS.items():
        rate, cpu = (change([(found[case][n], found[other][n]) for found in rounds]) for n in (0, 1))
        print(f"{name}: jobs/s {rate}, CPU-s {cpu}")


if __name__ == "__main__":
    main()

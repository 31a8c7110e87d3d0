"""What a backlog costs: a cluster that is filled, by turns with one that is not. Needs Linux.

python3 benches/backlog.py FOLDER_OF_PROGRAMS [--jobs N] [--nodes N] [--rounds N] [--port N]
"""

import argparse
import json
import os
import statistics
import subprocess
import tempfile
import threading
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from traces import read

CONFIG = """
node = {{ id = {id}, data_dir = "data-{id}" }}
listen = {{ public = "127.0.0.1:{public}", peer = "127.0.0.1:{peer}" }}
cluster = {{ name = "backlog", initial = [{members}] }}
tls = {{ ca = "certs/ca.pem", cert = "certs/node-{id}.pem", key = "certs/node-{id}.key" }}
"""
QUEUE = "backlog"


class Cluster:
    """Nodes with default settings but for the variables, each a process, that end with the stack."""

    def __init__(
        self, programs: Path, port: int, nodes: int, stack: ExitStack, variables: dict[str, str] | None = None
    ) -> None:
        self.programs = programs
        self.environment = os.environ | {"RUST_LOG": "error"} | (variables or {})
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bravo-backlog-")))
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        stack.callback(self.kill_all)
        ports = {id: port + 10 * id for id in range(1, nodes + 1)}
        self.urls = {id: f"http://127.0.0.1:{port}" for id, port in ports.items()}
        member = '{{ id = {}, public = "127.0.0.1:{}", peer = "127.0.0.1:{}" }}'
        members = ", ".join(member.format(id, port, port + 1) for id, port in ports.items())
        self.bravo("certs", "init", "certs")
        for id, public in ports.items():
            self.bravo("certs", "node", "certs", "--id", id, "--host", "127.0.0.1")
            config = CONFIG.format(id=id, public=public, peer=public + 1, members=members)
            (self.folder / f"node-{id}.toml").write_text(config)
            self.start(id)
        for url in self.urls.values():
            read(f"{url}/ready")
        self.bravo("queue", "put", QUEUE, "--max-ready", 1_000_000_000)

    def start(self, id: int) -> None:
        line = [str(self.programs / "bravod"), "--config", f"node-{id}.toml"]
        self.nodes[id] = subprocess.Popen(line, cwd=self.folder, env=self.environment)

    def stop(self, id: int) -> None:
        self.nodes[id].terminate()
        self.nodes[id].wait(60)
        del self.nodes[id]

    def kill(self, id: int) -> None:
        node = self.nodes.pop(id)
        node.kill()
        node.wait()

    def kill_all(self) -> None:
        for id in list(self.nodes):
            self.kill(id)

    def bravo(self, *arguments: object) -> bytes:
        line = [str(self.programs / "bravo"), *map(str, arguments)]
        environment = os.environ | {"BRAVO_SERVER": ",".join(self.urls.values())}
        return subprocess.check_output(line, cwd=self.folder, env=environment, stderr=subprocess.DEVNULL)

    def bench(self, *options: object) -> dict[str, Any]:
        pids = ",".join(str(node.pid) for node in self.nodes.values())
        return dict(json.loads(self.bravo("bench", "--output", "json", "--batch", 64, "--daemon-pids", pids, *options)))

    def work_off(self) -> float:
        """Jobs a second that workers take from the backlog."""
        report = self.bench("--mode", "mixed", "--queue", QUEUE, "--rate", 64, "--seconds", 10)
        return float(report["finished_per_second"])

    def memory_mib(self) -> int:
        """The most that any node has had since it began."""
        lines = "".join(Path(f"/proc/{node.pid}/status").read_text() for node in self.nodes.values()).splitlines()
        return max(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) >> 10

    def disk_mib(self) -> int:
        return sum(file.stat().st_blocks for file in (self.folder / "data-1").rglob("*") if file.exists()) >> 11

    def restart_s(self, id: int) -> float:
        """From `kill -9` until the node is ready again."""
        self.kill(id)
        began = time.monotonic()
        self.start(id)
        while True:
            try:
                urllib.request.urlopen(f"{self.urls[id]}/ready", timeout=10).close()
                return time.monotonic() - began
            except OSError:
                time.sleep(0.05)


@contextmanager
def backups(cluster: Cluster) -> Iterator[None]:
    """Meanwhile each node takes one backup after the other, so that the leader is among them."""
    over = threading.Event()

    def take(url: str) -> None:
        while not over.wait(0.1):
            with urllib.request.urlopen(f"{url}/api/v1/backup", timeout=60) as backup:
                while not over.is_set() and backup.read(1 << 18):
                    pass

    with ThreadPoolExecutor() as threads:
        taking = threads.map(take, cluster.urls.values())
        try:
            yield
        finally:
            over.set()
        list(taking)


def compare(title: str, few: Cluster, full: Cluster, rounds: int, rate: str, *options: object) -> None:
    found: dict[Cluster, list[dict[str, Any]]] = {few: [], full: []}
    for turn in range(rounds):
        for cluster in (few, full) if turn % 2 else (full, few):
            found[cluster].append(cluster.bench("--seconds", 4, "--warmup", 1, *options))
            if cluster is few:
                few.bravo("queue", "purge", QUEUE)
    for what in (rate, "daemon_cpu_seconds_per_100k_jobs"):
        without, having = (statistics.median(report[what] for report in reports) for reports in found.values())
        print(f"{title}, {what}: {having:.1f} with the backlog, {without:.1f} without: {having / without - 1:+.0%}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--jobs", type=int, default=10_000_000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    with ExitStack() as stack:
        full = Cluster(args.programs.resolve(), args.port, args.nodes, stack)
        for tenth in range(1, 11):
            began = time.monotonic()
            one = ("--rate", 1, "--seconds", 1, "--warmup", 0, "--batch", 1)
            full.bravo("bench", "--mode", "enqueue", "--queue", QUEUE, "--preload", args.jobs // 10, *one)
            took = f"{time.monotonic() - began:.1f} s"
            print(f"{args.jobs // 10 * tenth} jobs: {took}, memory {full.memory_mib()} MiB, disk {full.disk_mib()} MiB")
        if args.rounds:
            few = Cluster(args.programs.resolve(), args.port + 100, args.nodes, stack)
            compare("another queue", few, full, args.rounds, "finished_per_second")
            compare("enqueues", few, full, args.rounds, "enqueued_per_second", "--mode", "enqueue", "--queue", QUEUE)
        print(f"memory {full.memory_mib()} MiB")
        print("a killed node is ready after", ", ".join(f"{full.restart_s(id):.1f} s" for id in full.urls))
        print(f"the backlog is worked off at {full.work_off():.0f} jobs/s; memory {full.memory_mib()} MiB")
        with backups(full):
            print(f"while each node takes backups, at {full.work_off():.0f} jobs/s; memory {full.memory_mib()} MiB")


if __name__ == "__main__":
    main()

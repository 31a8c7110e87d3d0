"""A cluster on loopback, for the benchmarks of this folder. Needs Linux."""

import json
import os
import subprocess
import tempfile
import time
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from typing import Any

CONFIG = """
node = {{ id = {id}, data_dir = "data-{id}" }}
listen = {{ public = "127.0.0.1:{public}", peer = "127.0.0.1:{peer}" }}
cluster = {{ name = "backlog", initial = [{members}] }}
tls = {{ ca = "certs/ca.pem", cert = "certs/node-{id}.pem", key = "certs/node-{id}.key" }}
"""
QUEUE = "backlog"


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
    """Nodes with default settings but for the variables, each a process, that end with the stack."""

    is_detached = False

    def __init__(
        self, programs: Path, port: int, nodes: int, stack: ExitStack, variables: dict[str, str] | None = None
    ) -> None:
        self.programs = programs
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("OTEL_")}
        self.environment = inherited | {"RUST_LOG": "error"} | (variables or {})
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
        self.put_queue(QUEUE)

    def put_queue(self, name: str) -> None:
        """One that takes any backlog. Having a limit, it lives in one partition."""
        self.bravo("queue", "put", name, "--max-ready", 1_000_000_000)

    def start(self, id: int) -> None:
        line = [str(self.programs / "bravod"), "--config", f"node-{id}.toml"]
        self.nodes[id] = subprocess.Popen(
            line, cwd=self.folder, env=self.environment, start_new_session=self.is_detached
        )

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

    def work_off(self, seconds: int = 10, queue: str = QUEUE) -> float:
        """Jobs a second that workers take from the backlog."""
        report = self.bench("--mode", "mixed", "--queue", queue, "--rate", 64, "--seconds", seconds)
        return float(report["finished_per_second"])

    def cpu_seconds(self) -> float:
        """Of all nodes since they began, by the clocks that `clock_getcpuclockid` would name."""
        return sum(time.clock_gettime(~node.pid << 3 | 2) for node in self.nodes.values())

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

"""Three real nodes that can be killed and started again, and calls to whichever of them answers."""

import os
import random
import socket
import subprocess
import time
import uuid
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, TypeVar

import httpx

T = TypeVar("T")
BIN = Path(os.environ["BRAVO_BIN"])
PATIENCE_S = 120
"""Longer than any machine takes, however busy it is."""

CONFIG = """
[node]
id = {id}
data_dir = "data-{id}"
[listen]
public = "127.0.0.1:{port}"
peer = "127.0.0.1:{port}"
[cluster]
name = "agents"
# With one partition, its leader is that of every run.
partitions = 1
initial = [{members}]
[auth]
required = true
admin_key_file = "admin.key"
[tls]
ca = "certs/ca.pem"
cert = "certs/node-{id}.pem"
key = "certs/node-{id}.key"
# Three nodes share this machine and its disk.
[storage]
log_segment_bytes = 16777216
cache_memory_bytes = 16777216
cache_disk_bytes = 0
"""


def until(what: str, look: Callable[[], T | None]) -> T:
    """What a function returns, as soon as that is true."""
    end = time.monotonic() + PATIENCE_S
    while not (found := look()):
        assert time.monotonic() < end, f"waited in vain for {what}"
        time.sleep(0.05)
    return found


def free_ports(count: int) -> list[int]:
    """Ports that are free for TCP and UDP. They are below the ephemeral ones, so none is taken during a restart."""
    found: list[int] = []
    for port in random.sample(range(10_000, 16_000), 1_000):
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            try:
                tcp.bind(("127.0.0.1", port))
                udp.bind(("127.0.0.1", port))
            except OSError:
                continue
        if len(found := [*found, port]) == count:
            return found
    raise AssertionError("no ports are free")


class Nodes:
    """A cluster with its files in a folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        ports = dict(enumerate(free_ports(3), 1))
        self.urls = {id: f"http://127.0.0.1:{port}" for id, port in ports.items()}
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        key = self._bravo("key", "generate")
        (folder / "admin.key").touch(0o600)
        (folder / "admin.key").write_text(key)
        # A node may close an idle connection just when it is used again, so each call has its own.
        headers = {"authorization": f"Bearer {key.strip()}", "connection": "close"}
        self._http = httpx.Client(headers=headers, trust_env=False, timeout=30)
        self._bravo("certs", "init", "certs")
        member = '{{ id = {0}, peer = "127.0.0.1:{1}", public = "127.0.0.1:{1}" }}'
        members = ", ".join(member.format(id, port) for id, port in ports.items())
        for id, port in ports.items():
            self._bravo("certs", "node", "certs", "--id", str(id), "--host", "127.0.0.1")
            (folder / f"node-{id}.toml").write_text(CONFIG.format(id=id, port=port, members=members))

    def start(self, environment: Mapping[str, str] | None = None) -> None:
        """Starts the nodes that do not run, and returns when all are ready."""
        for id in self.urls.keys() - self._running.keys():
            with open(self.folder / f"node-{id}.log", "ab") as log:
                command: list[str | Path] = [BIN / "bravod", "--config", f"node-{id}.toml"]
                self._running[id] = subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=log)
        until("the nodes to be ready", lambda: all(self._is_ready(id) for id in self.urls))

    def kill(self, *ids: int) -> None:
        """Sends SIGKILL to these nodes, or to all."""
        killed = [self._running.pop(id) for id in ids or list(self._running)]
        for node in killed:
            node.kill()
        for node in killed:
            node.wait()

    def leader(self) -> int:
        """The node that leads the runs."""
        return int(until("a leader", lambda: self.call("GET", "/cluster")["partitions"][0]["leader"]))

    def make_key(self, project: str) -> str:
        """A key for workers of a project. When this returns, each node has it, and all that was set before."""
        body = {"name": project, "project_id": project, "roles": ["enqueue", "work", "read"]}
        # The answer to a call that was repeated does not have the secret.
        made = until("a key", lambda: key if (key := self.call("POST", "/keys", body)).get("key") else None)

        def has_it(id: int) -> bool:
            return any(key["id"] == made["id"] for key in self.call("GET", "/keys", at=id)["keys"])

        until("all nodes to have the key", lambda: all(map(has_it, self.urls)))
        return str(made["key"])

    def call(self, method: str, path: str, body: object = None, *, at: int | None = None) -> Any:
        """The answer to a call of the REST interface, which is safely repeated until this or any node gives one."""
        headers = {"idempotency-key": str(uuid.uuid4())} if method == "POST" else {}

        def answered() -> httpx.Response | None:
            url = f"{self.urls[at or random.choice(list(self._running))]}/api/v1{path}"
            try:
                answer = self._http.request(method, url, json=body, headers=headers)
            except httpx.TransportError:
                return None
            return None if answer.is_server_error or answer.status_code == 429 else answer

        answer = until(f"an answer to {method} {path}", answered)
        assert answer.is_success, f"{method} {path}: {answer.text}"
        return answer.json()

    def close(self) -> None:
        """Ends all."""
        self.kill()
        self._http.close()

    def _is_ready(self, id: int) -> bool:
        assert self._running[id].poll() is None, f"node {id} has ended"
        try:
            return self._http.get(f"{self.urls[id]}/ready").is_success
        except httpx.TransportError:
            return False

    def _bravo(self, *arguments: str) -> str:
        return subprocess.check_output([BIN / "bravo", *arguments], cwd=self.folder, text=True)

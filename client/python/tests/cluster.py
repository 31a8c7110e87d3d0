"""Real nodes, from the programs in BRAVO_BIN."""

import os
import random
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import httpx

BIN = Path(os.environ.get("BRAVO_BIN", "../../target/debug")).resolve()

CONFIG = """
[node]
id = {id}
data_dir = "data-{id}"
[listen]
public = "127.0.0.1:{public}"
peer = "127.0.0.1:{peer}"
[cluster]
name = "python"
partitions = 2
initial = [
{members}]
[tls]
ca = "certs/ca.pem"
cert = "certs/node-{id}.pem"
key = "certs/node-{id}.key"
# Three nodes share this machine and its disk.
[storage]
cache_memory_bytes = 16777216
cache_disk_bytes = 67108864
"""


def free_port() -> int:
    """A port that nobody has, of either kind, and below those that the system gives to whoever connects meanwhile."""
    while True:
        port = random.randrange(10_000, 32_000)
        with suppress(OSError), socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            tcp.bind(("127.0.0.1", port))
            udp.bind(("127.0.0.1", port))
            return port


def certs(folder: Path, what: str, *options: str) -> None:
    """Makes certificates in the folder's `certs`."""
    subprocess.run([BIN / "bravo", "certs", what, "certs", *options], cwd=folder, check=True, capture_output=True)


@contextmanager
def process(folder: Path, name: str, *arguments: str) -> Iterator[subprocess.Popen[bytes]]:
    """A program of the cluster that ends with the block."""
    environment = os.environ | {"RUST_LOG": "warn"}
    with open(folder / f"{name}.log", "wb") as log:
        running = subprocess.Popen([BIN / "bravod", *arguments], cwd=folder, env=environment, stdout=log, stderr=log)
    try:
        yield running
    finally:
        running.kill()
        running.wait()


def await_ready(url: str, running: subprocess.Popen[bytes]) -> None:
    """Returns when the node answers calls."""
    for _ in range(2400):
        assert running.poll() is None, "the node ended"
        try:
            if httpx.get(f"{url}/ready", trust_env=False).is_success:
                return
        except httpx.TransportError:
            pass
        time.sleep(0.1)
    raise AssertionError(f"{url} is not ready")


@contextmanager
def dev(folder: Path) -> Iterator[str]:
    """The URL of a cluster of one."""
    port = free_port()
    with process(folder, "dev", "dev", "--port", str(port), "--data-dir", str(folder / "data")) as running:
        url = f"http://127.0.0.1:{port}"
        await_ready(url, running)
        yield url


@contextmanager
def three(folder: Path) -> Iterator[dict[str, subprocess.Popen[bytes]]]:
    """Three nodes, each a process, by their URLs."""
    certs(folder, "init")
    ports = {id: (free_port(), free_port()) for id in (1, 2, 3)}
    member = '  {{ id = {id}, peer = "127.0.0.1:{peer}", public = "127.0.0.1:{public}" }},\n'
    members = "".join(member.format(id=id, peer=peer, public=public) for id, (public, peer) in ports.items())
    with ExitStack() as stack:
        nodes = {}
        for id, (public, peer) in ports.items():
            certs(folder, "node", "--id", str(id), "--host", "127.0.0.1")
            config = folder / f"node-{id}.toml"
            config.write_text(CONFIG.format(id=id, public=public, peer=peer, members=members))
            running = stack.enter_context(process(folder, f"node-{id}", "--config", str(config)))
            nodes[f"http://127.0.0.1:{public}"] = running
        for url, running in nodes.items():
            await_ready(url, running)
        yield nodes

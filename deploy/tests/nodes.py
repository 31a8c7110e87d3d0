"""Three nodes from files on loopback, as an installation has them."""

import subprocess
import urllib.request
from contextlib import ExitStack
from pathlib import Path

import programs


class Nodes:
    """They end with the stack."""

    def __init__(self, stack: ExitStack, folder: Path, more: str = "", env: dict[str, str] | None = None) -> None:
        certs = folder / "certs"
        self.certs = certs
        self.authority = certs / "client-ca.pem"
        bravo("certs", "init", str(certs))
        self.ports = [programs.free_port() for _ in range(3)]
        peers = [programs.free_port() for _ in range(3)]
        members = [
            f'{{ id = {number}, peer = "127.0.0.1:{peer}", public = "127.0.0.1:{port}" }}'
            for number, (peer, port) in enumerate(zip(peers, self.ports, strict=True), 1)
        ]
        self.processes = []
        for number, (peer, port) in enumerate(zip(peers, self.ports, strict=True), 1):
            bravo("certs", "node", str(certs), f"--id={number}", "--host=127.0.0.1")
            file = folder / f"{number}.toml"
            file.write_text(
                f"""{more}
[node]
id = {number}
data_dir = "data-{number}"
[listen]
public = "127.0.0.1:{port}"
peer = "127.0.0.1:{peer}"
[cluster]
initial = [{", ".join(members)}]
[tls]
ca = "certs/ca.pem"
cert = "certs/node-{number}.pem"
key = "certs/node-{number}.key"
""",
                encoding="utf-8",
            )
            command = [str(programs.BUILT / "bravod"), "--config", str(file)]
            self.processes.append(programs.start(stack, folder / f"{number}.log", command, env))
        programs.until("three nodes that are ready", lambda: all(map(is_ready, self.ports)))


def bravo(*words: str) -> None:
    """Runs the command line."""
    subprocess.run([programs.BUILT / "bravo", *words], check=True, capture_output=True, timeout=60)


def is_ready(port: int, path: str = "/ready") -> bool:
    """Whether the node there, or another server, can serve."""
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=5) as answer:
            return bool(answer.status == 200)
    except OSError:
        return False

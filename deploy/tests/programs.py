"""The programs that the tests start, and how they are started and ended."""

import os
import shutil
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import IO, TypeVar

Found = TypeVar("Found")

ROOT = Path(__file__).resolve().parents[2]
BUILT = (ROOT / os.environ.get("CARGO_TARGET_DIR", "target")).resolve() / "debug"
GIVEN: set[int] = set()


def missing(names: list[str]) -> list[str]:
    """Those of them that are not installed."""
    return [name for name in names if shutil.which(name) is None]


def found(name: str) -> Path:
    """Where a program is."""
    path = shutil.which(name)
    assert path, f"{name} is not installed"
    return Path(path)


def output(*command: str) -> str:
    """What a program prints, which must succeed."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def free_port() -> int:
    """A port of this machine that nobody has, and that was not given before: its program may not have taken it yet."""
    while True:
        with socket.socket() as listener:
            listener.bind(("127.0.0.1", 0))
            port: int = listener.getsockname()[1]
        if port not in GIVEN:
            GIVEN.add(port)
            return port


def start(
    stack: ExitStack, log: Path, command: list[str], env: dict[str, str] | None = None
) -> subprocess.Popen[bytes]:
    """Starts a program, which ends with the stack at the latest."""
    output: IO[bytes] = stack.enter_context(log.open("ab"))
    process = subprocess.Popen(command, stdout=output, stderr=output, stdin=subprocess.DEVNULL, env=env)
    stack.callback(end, process)
    return process


def end(process: subprocess.Popen[bytes], patience_s: float = 20) -> None:
    """Asks a program to end, and kills it when it takes too long."""
    if process.poll() is None:
        process.terminate()
        try:
            process.wait(patience_s)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def until(what: str, look: Callable[[], Found | None], patience_s: float = 60) -> Found:
    """Looks until something is there."""
    last = time.monotonic() + patience_s
    while True:
        found = look()
        if found:
            return found
        if time.monotonic() > last:
            raise AssertionError(f"{what}: not within {patience_s:.0f} s")
        time.sleep(0.2)

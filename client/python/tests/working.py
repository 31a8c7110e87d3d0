"""Workers for tests, in this process and as others."""

import asyncio
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any

from bravo_queue import App, Question


@asynccontextmanager
async def working(app: App, **options: Any) -> AsyncIterator[None]:
    """Works meanwhile; a worker that ends by itself fails the test."""
    work = asyncio.create_task(app.work(**options))
    try:
        yield
        assert not work.done(), work.exception()
    finally:
        work.cancel()
        await asyncio.wait([work])
        await app.close()


@contextmanager
def program(server: str, grace: str = "5m", lease: str = "5m") -> Iterator[subprocess.Popen[bytes]]:
    """The worker of program.py. Only a test that waits for the end of a lease or of the grace has a short one."""
    environment = os.environ | {"BRAVO_SERVER": server, "PYTHONPATH": os.pathsep.join(sys.path)}
    running = subprocess.Popen([sys.executable, Path(__file__).with_name("program.py"), grace, lease], env=environment)
    try:
        yield running
    finally:
        running.kill()
        running.wait()


async def appears(path: Path) -> None:
    """Waits for a file."""
    while not path.exists():
        await asyncio.sleep(0.01)


async def asked(app: App, name: str) -> Question:
    """Waits for a question."""
    while not (found := [question for question in await app.questions() if question.name == name]):
        await asyncio.sleep(0.01)
    return found[0]


async def ended(running: subprocess.Popen[bytes]) -> int:
    """Waits for a process."""
    return await asyncio.to_thread(running.wait)

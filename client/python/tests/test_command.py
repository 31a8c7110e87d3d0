"""`python -m bravo_queue`, as a process."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from bravo_queue import App, Run

pytestmark = pytest.mark.anyio

APP = """
from bravo_queue import App

app = App()


@app.task
async def greet(name: str) -> str:
    return "{word} " + name
"""


@contextmanager
def command(server: str, folder: Path, *options: str) -> Iterator[subprocess.Popen[str]]:
    """The worker of app.py."""
    environment = os.environ | {"BRAVO_SERVER": server, "PYTHONPATH": os.pathsep.join(sys.path)}
    call = [sys.executable, "-m", "bravo_queue", "app.py", *options]
    with subprocess.Popen(call, cwd=folder, env=environment, stderr=subprocess.PIPE, text=True) as running:
        try:
            yield running
        finally:
            running.terminate()


async def greeting(server: str) -> str:
    app = App(server)

    @app.task
    async def greet(name: str) -> str:
        raise NotImplementedError

    try:
        run: Run[str] = await greet.start("ann")
        return await run.result()
    finally:
        await app.close()


async def test_the_command_works_on_the_tasks_of_a_file_until_it_is_told_to_stop(server: str, tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(APP.format(word="hello"))
    with command(server, tmp_path) as worker:
        assert await greeting(server) == "hello ann"
    assert worker.returncode == 0


async def test_it_starts_anew_when_a_file_changes_and_survives_one_that_is_broken(server: str, tmp_path: Path) -> None:
    file = tmp_path / "app.py"
    file.write_text(APP.format(word="hello"))
    with command(server, tmp_path, "--reload") as worker:
        assert worker.stderr is not None
        assert await greeting(server) == "hello ann"
        file.write_text("")
        while "has no apps" not in (line := worker.stderr.readline()):
            assert line, "the worker ended"
        file.write_text("this is no Python")
        while "SyntaxError" not in (line := worker.stderr.readline()):
            assert line, "the worker ended"
        file.write_text(APP.format(word="good day"))
        assert await greeting(server) == "good day ann"


async def test_a_file_without_an_app_is_refused(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text("")
    with command("http://127.0.0.1:1", tmp_path) as worker:
        assert worker.stderr is not None
        assert "app has no apps, and one is needed" in worker.stderr.read()

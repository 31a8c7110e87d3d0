"""Workers and nodes that end while there is work."""

import asyncio
import signal
from pathlib import Path

import pytest

from bravo_queue import App
from cluster import three
from program import app as theirs
from program import blocked, slow
from working import appears, ended, program, working

pytestmark = pytest.mark.anyio


@pytest.fixture(autouse=True)
def _at(server: str) -> None:
    theirs._servers = [server]


async def test_the_job_of_a_killed_worker_is_done_by_another(server: str, tmp_path: Path) -> None:
    with program(server, lease="3s"):
        run = await slow.start(str(tmp_path))
        await appears(tmp_path / "began")
    (tmp_path / "end").touch()
    with program(server):
        assert await run.result() == "slow"
    await theirs.close()


async def test_a_worker_ends_its_job_after_sigterm(server: str, tmp_path: Path) -> None:
    with program(server) as worker:
        run = await slow.start(str(tmp_path))
        await appears(tmp_path / "began")
        worker.send_signal(signal.SIGTERM)
        await asyncio.sleep(0.2)
        assert worker.poll() is None
        (tmp_path / "end").touch()
        assert await ended(worker) == 0
    job = await theirs._client().call("GET", f"/api/v1/jobs/{run.id}")
    assert (job["state"], job["result"], job["attempt"]) == ("succeeded", "slow", 1)
    await theirs.close()


async def test_what_is_not_done_after_the_grace_is_given_back_unharmed(server: str, tmp_path: Path) -> None:
    with program(server, grace="100ms") as worker:
        waiting = await slow.start(str(tmp_path))
        blocking = await blocked.start(str(tmp_path / "blocked"))
        await appears(tmp_path / "began")
        await appears(tmp_path / "blocked")
        worker.send_signal(signal.SIGINT)
        assert await ended(worker) == 0
    for id in (waiting.id, blocking.id):
        job = await theirs._client().call("GET", f"/api/v1/jobs/{id}")
        assert (job["state"], job.get("error")) == ("ready", None)
    await waiting.cancel()
    await blocking.cancel()
    await theirs.close()


async def test_callers_and_workers_go_on_when_a_node_ends(tmp_path: Path) -> None:
    with three(tmp_path) as nodes:
        app = App(list(nodes))

        @app.task(retries=50)
        async def steady(i: int) -> int:
            await asyncio.sleep(0.01)
            return i

        # Jobs whose lease was on its way through the lost node are free again after this.
        async with working(app, lease="5s"):
            assert await steady.run(0) == 0
            runs = await steady.start_many([[i] for i in range(100)])
            # The one that this program calls.
            lost = app._servers[app._client()._nodes.at]
            nodes[lost].kill()
            runs += await steady.start_many([[i] for i in range(100, 200)])
            assert [await run.result() for run in runs] == list(range(200))

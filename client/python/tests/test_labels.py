"""Runs that are pinned to workers."""

import pytest

from bravo_queue import App
from working import working

pytestmark = pytest.mark.anyio


async def test_a_run_with_requirements_goes_only_to_a_worker_with_these_labels(server: str) -> None:
    app = App(server)

    @app.task
    async def pinned() -> str:
        return "done"

    async with working(app, labels={"version": "2"}):
        old = await pinned.options(requirements={"version": "1"}).start()
        assert await pinned.options(requirements={"version": "2"}).run() == "done"
        assert (await app._cluster().call("GET", f"/api/v1/jobs/{old.id}"))["attempt"] == 0

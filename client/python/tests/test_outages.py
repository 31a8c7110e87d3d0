"""Runs at a cluster in memory that is slow, or has no leader for a while."""

import asyncio
from typing import Any

import pytest

from bravo_queue import App, ask, emit, sleep
from bravo_queue._memory.routes import ROUTES
from bravo_queue._runs import waits

pytestmark = pytest.mark.anyio


@pytest.mark.parametrize("what", ["journal", "park"])
async def test_a_partition_without_a_leader_costs_a_run_no_attempt(what: str, monkeypatch: pytest.MonkeyPatch) -> None:
    app, calls, pattern = App(), [], f"POST /api/v1/jobs/{what}"
    route, refusals = ROUTES[pattern], [{"results": [{"ok": False, "code": "no_leader"}]}] * 2
    monkeypatch.setitem(ROUTES, pattern, lambda *call: refusals.pop() if refusals else route(*call))

    @app.task
    async def step() -> None:
        calls.append("step")

    @app.task(retries=0)
    async def main() -> None:
        await step()
        await sleep("1h")

    async with app.test():
        await main.run()
    assert (calls, refusals) == (["step"], [])


async def test_what_a_run_emitted_is_sent_before_it_gives_its_lease_back(monkeypatch: pytest.MonkeyPatch) -> None:
    app, pattern = App(), r"POST /api/v1/jobs/([^/]+)/stream"
    route = ROUTES[pattern]

    async def slowly(*call: Any) -> Any:
        await asyncio.sleep(0.02)
        return route(*call)

    monkeypatch.setitem(ROUTES, pattern, slowly)

    @app.task
    async def draft() -> None:
        await emit("the last word")

    @app.task
    async def main() -> None:
        await draft()
        await ask("publish", timeout="1h")

    async with app.test():
        assert [event.data async for event in (await main.start()).stream()] == [None, "the last word"]


async def test_a_run_is_parked_after_a_step_that_took_hours_beside_a_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    app, pauses = App(), []

    async def no_pause(_: waits.Waits, seconds: float) -> None:
        pauses.append(seconds)
        await asyncio.sleep(0)

    monkeypatch.setattr(waits.Waits, "_pause", no_pause)

    @app.task
    async def long() -> None:
        while sum(pauses) < 2 * 3600:
            await asyncio.sleep(0.001)

    @app.task
    async def main() -> None:
        await asyncio.gather(sleep("1d"), long())

    async with app.test():
        await main.run()

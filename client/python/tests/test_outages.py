"""Runs at a cluster in memory that is slow, or has no leader for a while."""

import asyncio
from typing import Any

import pytest

from bravo_queue import App, BravoError, ask, emit, sleep
from bravo_queue._client import _refusal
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


@pytest.mark.parametrize("where", ["arguments", "step"])
async def test_an_outage_while_a_large_value_is_read_is_no_failure(where: str, monkeypatch: pytest.MonkeyPatch) -> None:
    app, large = App(), "a" * 1_100_000
    refuse_once(monkeypatch, r"GET /api/v1/artifacts/(.+)")

    @app.task
    async def step() -> str:
        return large

    @app.task(retries=0)
    async def main(text: str) -> int:
        try:
            return len(text or await step())
        except Exception:
            return 0

    async with app.test():
        assert await main.run(large if where == "arguments" else "") == len(large)


async def test_a_large_result_of_a_step_with_once_outlasts_an_outage(monkeypatch: pytest.MonkeyPatch) -> None:
    app = App()
    refuse_once(monkeypatch, r"PUT /api/v1/artifacts/(.+)")

    @app.task(once=True)
    async def step() -> str:
        return "a" * 300_000

    @app.task
    async def main() -> int:
        return len(await step())

    async with app.test():
        assert await main.run() == 300_000


@pytest.mark.parametrize("path", ["journal", "([^/]+)/children"])
async def test_a_branch_that_waits_out_an_outage_is_not_parked(path: str, monkeypatch: pytest.MonkeyPatch) -> None:
    app, ends = App(), []
    refuse_once(monkeypatch, f"POST /api/v1/jobs/{path}")
    monkeypatch.setattr("bravo_queue._testing._PATIENCE_S", 0)

    @app.task
    async def step(number: int) -> None:
        pass

    async def branch() -> None:
        await step(1)
        await step.start(2)
        ends.append("branch")

    @app.task
    async def main() -> None:
        await asyncio.gather(ask("publish"), branch())

    async with app.test() as cluster:
        await main.start()
        await cluster.sleep("1d")
        assert ends == ["branch"]


@pytest.mark.parametrize("what", ["journal", "park", "ack"])
@pytest.mark.parametrize(
    ("status", "body"), [(401, b""), (403, b""), (404, b""), (401, b'{"code":"unauthenticated","detail":"revoked"}')]
)
async def test_a_call_that_is_turned_away_costs_an_attempt_at_most(
    what: str, status: int, body: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    app = App()
    refuse_once(monkeypatch, f"POST /api/v1/jobs/{what}", _refusal("a proxy", status, body))

    @app.task
    async def step() -> None: ...

    @app.task(retries=1)
    async def main() -> None:
        await step()
        await sleep("1h")

    async with app.test():
        await main.run()


def refuse_once(monkeypatch: pytest.MonkeyPatch, pattern: str, error: BravoError | None = None) -> None:
    """The first such call meets the error, or finds no leader, for as long as a client tries."""
    route = ROUTES[pattern]

    def refuse(*_: Any) -> None:
        ROUTES[pattern] = route
        raise error or BravoError("no_leader", "an election")

    monkeypatch.setitem(ROUTES, pattern, refuse)

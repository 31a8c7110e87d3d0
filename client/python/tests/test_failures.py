"""Functions that fail, are stopped or take long, at a real node."""

import asyncio
import json
import time
from typing import Any

import pytest

from bravo_queue import App, Fail, RetryLater, RunFailed
from bravo_queue._job import Job
from played import node
from working import working

pytestmark = pytest.mark.anyio


async def test_a_failure_is_repeated_until_its_retries_are_used_up(server: str) -> None:
    app = App(server)
    calls: list[str] = []

    @app.task(retries=1)
    async def failing(name: str) -> str:
        calls.append(name)
        if calls.count(name) == 1 or name == "never":
            raise ValueError(f"not {name}\ud800")
        return name

    async with working(app):
        assert await failing.run("once") == "once"
        with pytest.raises(RunFailed, match=r"dead: ValueError: not never\?"):
            await failing.run("never")
    assert calls.count("never") == 2


async def test_retry_later_uses_up_no_attempt_and_fail_uses_up_all(server: str) -> None:
    app = App(server)
    calls: list[str] = []

    @app.task(retries=0)
    async def busy(name: str) -> int:
        calls.append(name)
        if name == "later" and len(calls) < 4:
            raise RetryLater("10ms")
        if name == "fail":
            raise Fail("no such account")
        return len(calls)

    @app.task(retries=5)
    async def final() -> None:
        calls.append("final")
        raise Fail("for good")

    async with working(app):
        assert await busy.run("later") == 4
        with pytest.raises(RunFailed, match="dead: for good"):
            await final.run()
    assert calls.count("final") == 1


async def test_a_cancelled_run_stops_its_function_and_one_that_waits_never_begins(server: str) -> None:
    app = App(server)
    began, stopped = asyncio.Event(), asyncio.Event()

    @app.task
    async def endless() -> None:
        began.set()
        try:
            await asyncio.sleep(3600)
        finally:
            stopped.set()

    async with working(app, concurrency=1):
        first, second = await endless.start(), await endless.options(delay="1h").start()
        await began.wait()
        for run in (second, first):
            await run.cancel()
            with pytest.raises(RunFailed) as caught:
                await run.result()
            assert caught.value.code == "cancelled"
        assert stopped.is_set()


async def test_a_function_whose_lease_is_lost_is_stopped(server: str, monkeypatch: pytest.MonkeyPatch) -> None:
    app = App(server)
    leases: list[dict[str, Any]] = []
    stopped: list[str] = []

    def job(leased: dict[str, Any], *rest: Any) -> Job:
        leases.append({"id": leased["id"], "lease_token": leased["lease_token"], "release": True})
        return Job(leased, *rest)

    monkeypatch.setattr("bravo_queue._worker.Job", job)

    @app.task
    async def taken() -> str:
        if len(leases) == 1:
            try:
                # As if it had run out, and the job were another worker's.
                await app._client().call("POST", "/api/v1/jobs/nack", json.dumps({"nacks": leases}))
                await asyncio.sleep(60)
            finally:
                stopped.append("first")
        return "second"

    async with working(app):
        assert await taken.run() == "second"
        while not stopped:
            await asyncio.sleep(0.01)


async def test_the_lease_of_a_function_that_blocks_its_event_loop_is_extended() -> None:
    leased = {"id": "j0-1", "lease_token": 7, "queue": "computing", "metadata": {}}
    computed = asyncio.Event()
    with node((200, {"jobs": [leased]}), (200, {"jobs": [], "results": [{"id": "j0-1", "ok": True}]})) as played:
        app = App(played.url)

        @app.task
        async def computing() -> None:
            while played.paths.count("/api/v1/jobs/extend") < 2:
                time.sleep(0.01)  # noqa: ASYNC251 - this is what the test is about
            computed.set()

        async with working(app, concurrency=1, lease="1s"):
            await computed.wait()


async def test_a_function_that_takes_too_long_or_returns_what_cannot_be_kept_fails(server: str) -> None:
    app = App(server)
    results: dict[str, Any] = {"set": {1}, "nested": None}
    for _ in range(500):
        results["nested"] = [results["nested"]]

    @app.task(retries=0, timeout="50ms")
    async def late() -> None:
        await asyncio.sleep(60)

    @app.task
    async def odd(name: str) -> Any:
        if name == "exit":
            raise SystemExit(3)
        return results[name]

    async with working(app):
        with pytest.raises(RunFailed, match=r"dead: TimeoutError: late took longer than 0\.05 s"):
            await late.run()
        with pytest.raises(RunFailed, match="a result must be JSON"):
            await odd.run("set")
        with pytest.raises(RunFailed, match="the result was refused: invalid_argument"):
            await odd.run("nested")

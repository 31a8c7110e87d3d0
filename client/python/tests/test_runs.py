"""Runs at a real cluster, whose workers die."""

import asyncio
import signal
from pathlib import Path

import pytest

import agent
from bravo_queue import App, Cancelled, RunFailed, sleep
from program import app as theirs
from program import trip
from working import appears, asked, ended, program, working

pytestmark = pytest.mark.anyio


async def test_the_agent_of_the_manual_works_at_a_cluster(server: str) -> None:
    app = agent.app
    app._servers = [server]
    async with working(app):
        run = await agent.report.start("tea")
        await asked(app, "publish")
        await run.answer("publish", True)
        assert (await run.result()).startswith("<publish 20 parts of <research")


async def test_a_journal_that_no_lease_has_room_for_is_read_whole_with_its_artifacts(server: str) -> None:
    app, calls = App(server), []

    @app.task(queue="pages")
    async def page(number: int, size: int) -> str:
        calls.append(number)
        return f"{number}" * size

    @app.task(queue="pages")
    async def book() -> list[int]:
        pages = [await page(number, 150_000 if number else 500_000) for number in range(8)]
        await sleep(1.5)
        return [len(text) for text in pages]

    async with working(app):
        assert await book.run() == [500_000, *[150_000] * 7]
    assert calls == list(range(8))


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGTERM])
async def test_a_run_goes_on_with_another_worker_and_does_no_finished_step_again(
    server: str, tmp_path: Path, how: signal.Signals
) -> None:
    theirs._servers = [server]
    with program(server, grace="100ms", lease="3s" if how == signal.SIGKILL else "5m") as worker:
        run = await trip.start(str(tmp_path))
        await appears(tmp_path / "began")
        worker.send_signal(how)
        await ended(worker)
    first, second = ((tmp_path / name).read_text() for name in ("first", "second"))
    (tmp_path / "end").touch()
    with program(server):
        assert await run.result() == ["first", "second", "third"]
    assert [(tmp_path / name).read_text() for name in ("first", "second", "third")] == [first, f"{second}x", "x"]
    await theirs.close()


async def test_a_run_that_never_parked_cleans_up_when_it_is_cancelled_between_two_workers(server: str) -> None:
    app, began, done = App(server), asyncio.Event(), []

    @app.task(queue="tours")
    async def note(what: str) -> None:
        done.append(what)

    @app.task(queue="tours")
    async def travel() -> None:
        if not began.is_set():
            began.set()
            await asyncio.Event().wait()

    @app.task(queue="tours", cleans_up=True)
    async def tour() -> None:
        try:
            await note("booked")
            await travel()
            await sleep("1d")
        except Cancelled:
            await note("undone")
            raise

    async with working(app, grace="1ms", lease="5m", concurrency=1):
        run = await tour.start()
        await began.wait()
    await run.cancel()
    async with working(app, lease="5m"):
        with pytest.raises(RunFailed, match="cancelled"):
            await run.result()
    assert done == ["booked", "undone"]

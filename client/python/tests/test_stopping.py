"""Workers that share a program, and workers that are interrupted while they stop."""

import asyncio
import signal
import threading
from contextlib import ExitStack

import pytest

from bravo_queue import App
from bravo_queue._runs.idle import tasks_known
from bravo_queue._signals import stopped_by_signals

pytestmark = pytest.mark.anyio


async def test_one_signal_stops_all_workers_of_a_program() -> None:
    before = signal.getsignal(signal.SIGTERM)
    with stopped_by_signals() as first, stopped_by_signals() as second:
        signal.raise_signal(signal.SIGTERM)
        await second.wait()
        assert first.is_set()
        assert signal.getsignal(signal.SIGTERM) == before


async def test_a_worker_that_ends_leaves_signals_and_the_task_factory_to_the_others() -> None:
    loop = asyncio.get_running_loop()
    handler, factory = signal.getsignal(signal.SIGTERM), loop.get_task_factory()
    with ExitStack() as first, ExitStack() as second:
        for worker in (first, second):
            worker.enter_context(stopped_by_signals())
            worker.enter_context(tasks_known(loop))
        first.close()
        assert (signal.getsignal(signal.SIGTERM) == handler, loop.get_task_factory() == factory) == (False, False)
    assert (signal.getsignal(signal.SIGTERM), loop.get_task_factory()) == (handler, factory)


async def test_a_worker_that_is_cancelled_during_its_grace_ends_its_jobs_and_its_heartbeat(
    server: str, caplog: pytest.LogCaptureFixture
) -> None:
    app, began, ended, others = App(server), asyncio.Event(), asyncio.Event(), set(threading.enumerate())
    caplog.set_level("INFO", "bravo_queue")

    @app.task
    async def outlasting() -> None:
        began.set()
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    run = await outlasting.start()
    work = asyncio.create_task(app.work(grace="1h", lease="1h", concurrency=1))
    await began.wait()
    (heartbeat,) = (one for one in set(threading.enumerate()) - others if one.name == "bravo-heartbeat")
    work.cancel()
    while "stops, with 1 jobs" not in caplog.text:
        await asyncio.sleep(0)
    work.cancel()
    await asyncio.wait([work])
    assert ended.is_set()
    await asyncio.to_thread(heartbeat.join)
    await run.cancel()
    await app.close()

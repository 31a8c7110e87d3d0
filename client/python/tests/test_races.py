"""Code that goes on with whatever comes first takes the same way in a replay."""

import asyncio
from collections.abc import Coroutine
from typing import Any

import pytest

from bravo_queue import App, ask, sleep
from working import asked, working

pytestmark = pytest.mark.anyio


async def first(**contestants: Coroutine[Any, Any, Any]) -> list[str]:
    """The names of those that are done when the first one is. The others go on."""
    tasks = {name: asyncio.create_task(work) for name, work in contestants.items()}
    await asyncio.wait(tasks.values(), return_when=asyncio.FIRST_COMPLETED)
    return [name for name, task in tasks.items() if task.done()]


@pytest.mark.parametrize(("takes", "winner"), [("1m", "child"), ("2h", "timer")])
@pytest.mark.parametrize("size", [1, 2_000_000])
async def test_a_race_of_a_child_and_a_timer_keeps_its_winner_when_both_have_ended(
    takes: str, winner: str, size: int
) -> None:
    app = App()
    winners: list[list[str]] = []

    @app.task
    async def child() -> str:
        await sleep(takes)
        return "x" * size

    @app.task
    async def main() -> None:
        winners.append(await first(child=child.run(), timer=sleep("1h")))
        await sleep("1d")

    async with app.test():
        await main.run()
    assert len(winners) > 1 and all(one == [winner] for one in winners)


async def test_steps_are_completed_in_the_same_order_in_a_replay() -> None:
    app = App()
    orders: list[list[int]] = []
    may_end = [asyncio.Event() for _ in range(4)]

    @app.task
    async def step(n: int) -> int:
        await may_end[n].wait()
        return n

    @app.task
    async def main() -> None:
        order: list[int] = []
        may_end[3].set()
        for done in asyncio.as_completed([step(n) for n in range(4)]):
            order.append(await done)
            may_end[order[-1] - 1].set()
        orders.append(order)
        await sleep("1d")

    async with app.test():
        await main.run()
    assert orders == [[3, 2, 1, 0]] * 2


async def test_a_child_that_ended_while_a_step_worked_wins_against_it_in_a_replay_too() -> None:
    app = App()
    winners: list[list[str]] = []

    @app.task
    async def child() -> None: ...

    @app.task
    async def slow() -> None:
        while not any(job.state == "succeeded" for job in cluster._memory.jobs):
            await asyncio.sleep(0.001)

    @app.task
    async def main() -> None:
        winners.append(await first(step=slow(), child=child.run()))
        await sleep("1h")

    async with app.test() as cluster:
        await main.run()
    assert winners == [["child"]] * 2


@pytest.mark.parametrize("is_real", [False, True])
async def test_a_run_hears_of_an_answer_while_a_step_works(server: str, is_real: bool) -> None:
    app = App(server)
    began, calls = asyncio.Event(), []

    @app.task
    async def tireless() -> None:
        began.set()
        await asyncio.sleep(3600)

    @app.task
    async def stoppable() -> Any:
        calls.append("stoppable")
        work, stop = asyncio.create_task(tireless()), asyncio.create_task(ask("stop"))
        await asyncio.wait([work, stop], return_when=asyncio.FIRST_COMPLETED)
        work.cancel()
        return stop.result()

    async with working(app) if is_real else app.test():
        run = await stoppable.start()
        await (asked(app, "stop") if is_real else began.wait())
        await run.answer("stop", "now")
        assert await run.result() == "now"
    assert calls == ["stoppable"]


async def test_a_step_beside_a_wait_takes_as_long_as_it_needs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bravo_queue._testing._PATIENCE_S", 0.01)
    app = App()
    calls: list[str] = []

    @app.task
    async def slow() -> None:
        calls.append("slow")
        await asyncio.gather(asyncio.sleep(0.2), asyncio.sleep(0.1))

    @app.task
    async def main() -> None:
        await asyncio.gather(ask("publish", timeout="1d"), slow())

    async with app.test():
        await main.run()
    assert calls == ["slow"]


async def test_what_one_branch_did_is_written_before_another_one_parks_the_run() -> None:
    app = App()
    calls: list[str] = []

    @app.task
    def plain() -> None:
        calls.append("plain")

    async def branch() -> None:
        for _ in range(2):
            await asyncio.sleep(0)
        plain()

    @app.task
    async def main() -> None:
        await asyncio.gather(sleep("1h"), branch())

    async with app.test():
        await main.run()
    assert calls == ["plain"]

"""Steps of runs, in the test kit: each is done once, whatever happens around it."""

import asyncio
import random
import threading
from collections.abc import Callable
from typing import Any

import pytest

from bravo_queue import App, Fail, RetryLater, RunFailed, StepFailed, Unknown, sleep, step_id

pytestmark = pytest.mark.anyio


@pytest.fixture(params=[False, True], ids=["once", "replay"])
def replay(request: pytest.FixtureRequest) -> bool:
    """Most tests are done twice: once so that runs begin anew after every step."""
    return bool(request.param)


class Counted:
    """An app with a task that counts its calls."""

    def __init__(self) -> None:
        self.app = App()
        self.calls: list[Any] = []

        @self.app.task
        async def note(what: Any) -> Any:
            self.calls.append(what)
            await asyncio.sleep(0)
            return what

        self.note = note


async def test_a_step_is_done_once_and_a_repeated_call_is_another_step(replay: bool) -> None:
    at = Counted()

    @at.app.task
    async def main() -> list[Any]:
        first = [await at.note("a"), await at.note("b")]
        await sleep("1h")
        return [*first, await at.note("a")]

    async with at.app.test(replay=replay):
        assert await main.run() == ["a", "b", "a"]
    assert at.calls == ["a", "b", "a"]


async def test_outside_of_a_run_a_call_is_a_plain_call() -> None:
    at = Counted()
    async with at.app.test(note=lambda what: f"not {what}"):
        assert await at.note("a") == "not a"
    assert await at.note("a") == "a"


async def test_steps_run_side_by_side_in_every_way_that_asyncio_has(replay: bool) -> None:
    at = Counted()

    @at.app.task
    async def main() -> list[Any]:
        both = await asyncio.gather(at.note(1), at.note(2))
        done, left = await asyncio.wait({asyncio.create_task(at.note(n)) for n in (3, 4)})
        assert not left
        waited = sorted(task.result() for task in done)
        each = sorted([await one for one in asyncio.as_completed([at.note(5), at.note(6)])])
        limited = asyncio.Semaphore(1)

        async def one(n: int) -> Any:
            async with limited:
                await sleep("1m")
                return await asyncio.wait_for(at.note(n), 60)

        return [*both, *waited, *each, *await asyncio.gather(one(7), one(8))]

    async with at.app.test(replay=replay):
        assert await main.run() == [1, 2, 3, 4, 5, 6, 7, 8]
    assert sorted(at.calls) == [1, 2, 3, 4, 5, 6, 7, 8]


@pytest.mark.skipif(not hasattr(asyncio, "TaskGroup"), reason="Python 3.10 has none")
async def test_a_task_group_waits_for_its_steps_and_ends_the_others_when_one_fails(replay: bool) -> None:
    at = Counted()
    group: Any = getattr(asyncio, "TaskGroup", None)

    @at.app.task
    async def main() -> Any:
        async with group() as tasks:
            both = [tasks.create_task(at.note(n)) for n in (1, 2)]
            tasks.create_task(sleep("1d"))
        try:
            async with group() as tasks:
                tasks.create_task(sleep("100d"))
                tasks.create_task(at.note({3}))
        except Exception as error:
            return [*(task.result() for task in both), type(error).__name__]

    async with at.app.test(replay=replay) as cluster:
        began = cluster.now
        assert await main.run() == [1, 2, "ExceptionGroup"]
        assert (cluster.now - began).days == 1


async def test_the_first_of_two_goes_on_and_the_other_is_given_up(replay: bool) -> None:
    at = Counted()

    @at.app.task
    async def main() -> Any:
        slow = asyncio.create_task(sleep("1d"))
        quick = asyncio.create_task(at.note("quick"))
        done, _ = await asyncio.wait({slow, quick}, return_when=asyncio.FIRST_COMPLETED)
        slow.cancel()
        return [await at.note("next"), done == {quick}]

    async with at.app.test(replay=replay) as cluster:
        began = cluster.now
        assert await main.run() == ["next", True]
        assert cluster.now == began
    assert at.calls == ["quick", "next"]


async def test_steps_within_steps_are_kept_too(replay: bool) -> None:
    at = Counted()

    @at.app.task
    async def outer(what: str) -> Any:
        first = await at.note(what)
        await sleep("1h")
        return [first, await at.note(what + "!")]

    @at.app.task
    async def main() -> Any:
        return await asyncio.gather(outer("a"), outer("b"))

    async with at.app.test(replay=replay):
        assert await main.run() == [["a", "a!"], ["b", "b!"]]
    assert sorted(at.calls) == ["a", "a!", "b", "b!"]


async def test_a_changed_program_finds_what_it_has_done() -> None:
    at = Counted()
    order = ["a", "b"]

    @at.app.task
    async def main() -> Any:
        done = {what: await at.note(what) for what in order}
        await sleep("1h")
        return done

    async with at.app.test() as cluster:
        run = await main.start()
        await cluster.sleep("1m")
        order[:] = ["new", "b", "a"]
        assert await run.result() == {"new": "new", "b": "b", "a": "a"}
    assert at.calls == ["a", "b", "new"]


async def test_plain_functions_are_steps_in_threads_and_where_async_ones_call_them(replay: bool) -> None:
    app = App()
    calls: list[str] = []

    @app.task
    def add(a: int, b: int) -> int:
        calls.append(f"{a}+{b} {threading.current_thread() is threading.main_thread()}")
        return a + b

    @app.task
    def plain(a: int) -> int:
        asyncio.run(sleep("1h"))
        return add(add(a, 1), 1)

    @app.task
    async def main() -> list[int]:
        here = add(1, 2)
        await sleep("1h")
        return [here, await asyncio.to_thread(add, 3, 4), await plain.run(5), plain(6) if not here else 0]

    async with app.test(replay=replay):
        assert await main.run() == [3, 7, 7, 0]
    assert calls == ["1+2 True", "3+4 False", "5+1 False", "6+1 False"]


async def test_a_failure_that_the_code_caught_is_the_same_in_a_replay(replay: bool) -> None:
    at = Counted()

    @at.app.task
    async def broken(kind: str) -> None:
        at.calls.append(kind)
        if kind == "odd":
            raise UnicodeDecodeError("utf-8", b"", 0, 1, "odd")
        raise {"value": ValueError, "final": Fail}[kind](kind)

    @at.app.task
    async def main() -> list[str]:
        caught = []
        kinds: dict[str, type[Exception]] = {"value": ValueError, "final": Fail, "odd": StepFailed}
        for kind, error in kinds.items():
            try:
                await broken(kind)
            except error as problem:
                caught.append(str(problem))
            await sleep("1h")
        both = await asyncio.gather(broken("value"), at.note("fine"), return_exceptions=True)
        await sleep("1h")
        return [*caught, *map(str, both)]

    async with at.app.test(replay=replay):
        assert await main.run() == [
            "value",
            "final",
            "step_failed: UnicodeDecodeError: 'utf-8' codec can't decode bytes in position 0-0: odd",
            "value",
            "fine",
        ]
    assert at.calls == ["value", "final", "odd", "value", "fine"]


async def test_a_run_that_died_of_a_failure_does_that_step_again_and_no_other(replay: bool) -> None:
    at = Counted()

    @at.app.task
    async def flaky() -> str:
        at.calls.append("flaky")
        if at.calls.count("flaky") < 3:
            raise ConnectionError
        return "done"

    @at.app.task
    async def main() -> Any:
        await at.note("first")
        # The other branch goes on after the failure, and has not caught it.
        return await asyncio.gather(flaky(), _twice(at.note))

    async with at.app.test(replay=replay):
        assert await main.run() == ["done", 2]
    assert sorted(map(str, at.calls)) == ["1", "2", "first", "flaky", "flaky", "flaky"]


async def _twice(note: Callable[[int], Any]) -> Any:
    await note(1)
    return await note(2)


async def test_a_step_has_attempts_of_its_own_and_retry_later_is_none(replay: bool) -> None:
    at = Counted()

    @at.app.task(retries=2)
    async def flaky(failures: int) -> str:
        at.calls.append(step_id())
        if len(at.calls) == 1:
            raise RetryLater("1d")
        if len(at.calls) <= 1 + failures:
            raise ConnectionError("gone")
        return "done"

    @at.app.task(retries=0)
    async def main(failures: int) -> str:
        return await flaky(failures)

    async with at.app.test(replay=replay) as cluster:
        began = cluster.now
        assert await main.run(2) == "done"
        assert 86_400 < (cluster.now - began).total_seconds() < 86_410
        assert len(set(at.calls)) == 1 and len(at.calls) == 4
        at.calls.clear()
        with pytest.raises(RunFailed, match="dead: ConnectionError: gone"):
            await main.run(3)
    assert len(at.calls) == 4


async def test_a_step_whose_arguments_are_not_json_has_a_name_of_its_own(replay: bool) -> None:
    at = Counted()

    @at.app.task
    async def size(of: object) -> int:
        at.calls.append("size")
        return len(str(of))

    @at.app.task(retries=0)
    async def main(key: str | None) -> int:
        return await size.options(key=key)(ValueError)

    async with at.app.test(replay=replay):
        assert await main.run("its size") == len(str(ValueError))
        with pytest.raises(RunFailed, match=r"needs a name, by options\(key=…\)"):
            await main.run(None)
    assert at.calls == ["size"]


async def test_what_a_step_leaves_running_does_not_hold_its_run(caplog: pytest.LogCaptureFixture) -> None:
    app = App()
    left: list[asyncio.Task[None]] = []

    @app.task
    async def connect() -> None:
        left.append(asyncio.create_task(asyncio.sleep(60)))

    @app.task
    async def main() -> None:
        await connect()
        await sleep("1d")

    async with app.test():
        await main.run()
        assert not left[0].done()
        left[0].cancel()
    assert "is parked although" not in caplog.text


async def test_each_attempt_of_a_step_does_what_failed_in_it_again(replay: bool) -> None:
    at = Counted()

    @at.app.task
    async def inner() -> str:
        at.calls.append("inner")
        if at.calls.count("inner") < 3:
            raise ConnectionError
        return "done"

    @at.app.task(retries=2)
    async def outer() -> str:
        return f"{await at.note('before')} {await inner()}"

    @at.app.task(retries=0)
    async def main() -> str:
        return await outer()

    async with at.app.test(replay=replay):
        assert await main.run() == "before done"
    assert at.calls == ["before", "inner", "inner", "inner"]


async def test_a_step_that_takes_too_long_fails_like_any() -> None:
    app = App()

    @app.task(timeout="10ms")
    async def slow() -> None:
        await asyncio.sleep(60)

    @app.task
    async def main() -> str:
        try:
            await slow()
        except TimeoutError as error:
            return str(error)
        return "never"

    async with app.test():
        assert await main.run() == "slow took longer than 0.01 s"


async def test_a_step_to_be_done_once_is_unknown_after_its_worker_was_lost() -> None:
    app = App()
    calls: list[str] = []

    @app.task(once=True)
    async def pay() -> None:
        calls.append("paid")
        await asyncio.sleep(60)

    @app.task
    async def main() -> str:
        try:
            await pay()
        except Unknown as error:
            return f"unknown: {error.step[:4]}"
        return "paid"

    async with app.test() as cluster:
        run = await main.start()
        while not calls:
            await asyncio.sleep(0.001)
        cluster._memory.jobs.pass_to(cluster._memory.jobs.now_ms + 31_000)
        assert await run.result() == "unknown: pay:"
    assert calls == ["paid"]


async def test_a_step_to_be_done_once_keeps_its_failure_and_its_result(replay: bool) -> None:
    app = App()
    calls: list[bool] = []

    @app.task(once=True, retries=3)
    async def pay(works: bool) -> str:
        calls.append(works)
        if not works:
            raise ConnectionError("gone")
        return "paid"

    @app.task(retries=3)
    async def main(works: bool) -> str:
        return await pay(works)

    async with app.test(replay=replay):
        assert await main.run(True) == "paid"
        with pytest.raises(RunFailed, match="dead: ConnectionError: gone"):
            await main.run(False)
    assert calls == [True, False]


@pytest.mark.parametrize("pause", ["0s", "1h"])
async def test_a_step_to_be_done_once_is_called_again_when_it_asks_for_that(pause: str, replay: bool) -> None:
    app = App()
    calls: list[None] = []

    @app.task(once=True)
    async def pay() -> int:
        calls.append(None)
        if len(calls) < 3:
            raise RetryLater(pause)
        return len(calls)

    @app.task
    async def main() -> int:
        return await pay()

    async with app.test(replay=replay):
        assert await main.run() == 3


async def test_a_large_value_is_kept_as_an_artifact(replay: bool) -> None:
    at = Counted()

    @at.app.task
    async def main() -> int:
        text = await at.note("é" * 500_000)
        await sleep("1h")
        return len(text)

    async with at.app.test(replay=replay) as cluster:
        assert await main.run() == 500_000
        assert len(cluster._memory.artifacts) == 1
    assert len(at.calls) == 1


async def test_a_run_that_takes_another_way_in_a_replay_is_told_so() -> None:
    at = Counted()

    @at.app.task
    async def main() -> Any:
        return [await at.note(f"now {random.random()}"), await at.note("then")]

    async with at.app.test(replay=True):
        with pytest.raises(RunFailed, match=r"reach note\('now 0.*'\) again, but note\('now 0.*into a step"):
            await main.run()


async def test_what_a_run_does_beside_its_steps_holds_it_for_a_while() -> None:
    at = Counted()

    async def elsewhere() -> str:
        await asyncio.sleep(0.05)
        return str(await at.note("elsewhere"))

    @at.app.task
    async def main() -> Any:
        return await asyncio.gather(sleep("1d"), elsewhere())

    async with at.app.test() as cluster:
        began = cluster.now
        run = await main.start()
        while not at.calls:
            await asyncio.sleep(0.01)
            assert cluster.now == began
        assert await run.result() == [None, "elsewhere"]

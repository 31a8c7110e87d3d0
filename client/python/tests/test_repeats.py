"""Code that runs again, in a replay or as another attempt of a step, repeats nothing that it must not."""

import asyncio

import pytest

from bravo_queue import App, Cancelled, RetryLater, RunFailed, Unknown, sleep
from working import working

pytestmark = pytest.mark.anyio


async def test_a_step_with_once_is_not_repeated_by_another_attempt_of_the_step_around_it(server: str) -> None:
    app, charges, began = App(server), [], asyncio.Event()

    @app.task(once=True)
    async def charge_card() -> None:
        charges.append("charged")
        if not began.is_set():
            began.set()
            await asyncio.Event().wait()

    @app.task(retries=1)
    async def pay_order() -> None:
        charging = asyncio.create_task(charge_card())
        if not began.is_set():
            await began.wait()
            charging.cancel()
            raise TimeoutError
        await charging

    @app.task(retries=0)
    async def checkout() -> str:
        try:
            await pay_order()
        except Unknown:
            return "unknown"
        return "paid"

    async with working(app):
        assert (await checkout.run(), charges) == ("unknown", ["charged"])


@pytest.mark.parametrize("is_nested", [False, True])
async def test_a_cancelled_step_does_not_begin_again_when_the_clean_up_is_replayed(is_nested: bool) -> None:
    app, calls, began = App(), [], asyncio.Event()

    @app.task
    async def prepare() -> None:
        pass

    @app.task
    async def book() -> None:
        calls.append("book")
        began.set()
        await asyncio.sleep(3600)

    @app.task
    async def trip() -> None:
        await prepare()
        await book()

    @app.task
    async def undo() -> None:
        calls.append("undo")

    @app.task(cleans_up=True)
    async def main() -> None:
        try:
            await (trip() if is_nested else book())
        except Cancelled:
            await undo()
            await sleep("1h")
            calls.append("end")
            raise

    async with app.test():
        run = await main.start()
        await began.wait()
        await run.cancel()
        with pytest.raises(RunFailed, match="cancelled"):
            await run.result()
    assert calls == ["book", "undo", "end"]


async def test_another_attempt_gets_the_results_of_steps_as_they_were_stored() -> None:
    app, seen = App(), []

    @app.task
    async def history() -> list[str]:
        return ["hello"]

    @app.task
    def notes() -> list[str]:
        return ["hello"]

    @app.task
    async def chat() -> None:
        for messages in (await history(), notes()):
            messages.append("question")
            seen.append(list(messages))
        if len(seen) < 6:
            raise RetryLater(0)

    @app.task
    async def main() -> None:
        await chat()

    async with app.test():
        await main.run()
    assert seen == [["hello", "question"]] * 6


async def test_a_replay_gets_the_arguments_as_they_were_sent() -> None:
    app = App()

    @app.task
    async def reply(messages: list[str]) -> str:
        return f"to {len(messages)}"

    @app.task
    async def main(messages: list[str]) -> list[str]:
        for _ in range(2):
            messages.append(await reply(messages))
        return messages

    async with app.test(replay=True):
        assert await main.run(["hello"]) == ["hello", "to 1", "to 2"]


@pytest.mark.parametrize("is_paused", [False, True])
async def test_a_cancel_during_a_step_with_once_or_a_pause_is_a_cancel_in_a_replay(is_paused: bool) -> None:
    app, calls, began = App(), [], asyncio.Event()

    @app.task(once=not is_paused)
    async def book() -> None:
        calls.append("book")
        began.set()
        if is_paused:
            raise RetryLater("1d")
        await asyncio.sleep(3600)

    @app.task(cleans_up=True)
    async def main() -> None:
        try:
            await (asyncio.gather(book(), sleep("1d")) if is_paused else book())
        except Cancelled:
            await sleep("1h")
            calls.append("end")
            raise

    async with app.test() as cluster:
        run = await main.start()
        await (cluster.sleep("1h") if is_paused else began.wait())
        await run.cancel()
        with pytest.raises(RunFailed, match="cancelled"):
            await run.result()
    assert calls == ["book", "end"]


async def test_a_retry_repeats_a_failed_step_but_not_the_plain_step_that_cleaned_up_after_it() -> None:
    app, calls = App(), []

    @app.task
    async def card() -> None:
        calls.append("card")
        if len(calls) == 1:
            raise ValueError("declined")

    @app.task
    def tidy() -> None:
        calls.append("tidy")

    @app.task(retries=1)
    async def main() -> None:
        try:
            await card()
        finally:
            tidy()

    async with app.test():
        await main.run()
    assert calls == ["card", "tidy", "card"]

"""Run keys, open questions and links, in the test kit and at a real node."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import httpx
import pytest

from bravo_queue import App, BravoError, ask, emit, sleep
from working import asked, working

pytestmark = pytest.mark.anyio


@asynccontextmanager
async def anywhere(app: App, is_real: bool) -> AsyncIterator[None]:
    """Works at the App's server, or in the test kit."""
    async with working(app) if is_real else app.test():
        yield


@pytest.mark.parametrize("is_real", [False, True])
async def test_a_run_key_gives_the_same_run_after_its_end_and_a_unique_key_does_not(server: str, is_real: bool) -> None:
    app = App(server)

    @app.task
    async def invoice(number: int) -> int:
        return number

    @app.task
    async def clerk() -> int:
        return await invoice.options(run_key="a").run(3)

    async with anywhere(app, is_real):
        assert [await invoice.options(run_key="a").run(number) for number in (1, 2)] == [1, 1]
        assert await clerk.run() == 1
        assert [await invoice.options(run_key="b").options(unique_key="b").run(number) for number in (1, 2)] == [1, 2]
    with pytest.raises(ValueError, match="not both"):
        invoice.options(run_key="a", unique_key="a")


@pytest.mark.parametrize("replay", [False, True])
async def test_a_run_starts_one_that_is_not_its_child_once_and_holds_no_worker_for_it(replay: bool) -> None:
    app = App()
    ended: list[str] = []

    @app.task
    async def other(name: str) -> str:
        await sleep("1m")
        ended.append(name)
        return name

    @app.task
    async def main() -> list[str]:
        return [await other.options(unique_key="k").run("unique"), await other.options(order_key="k").run("ordered")]

    # Time passes only while no worker is held.
    async with app.test(replay=replay):
        assert await main.run() == ["unique", "ordered"]
    assert ended == ["unique", "ordered"]


@pytest.mark.parametrize("is_real", [False, True])
async def test_an_open_question_is_listed_and_has_a_link(server: str, is_real: bool) -> None:
    app = App(server, project="links")

    @app.task
    async def linked() -> Any:
        await emit("hello")
        return await ask("sure", title="Sure?", data=[1], schema={"type": "boolean"})

    async with anywhere(app, is_real):
        run = await linked.start()
        question = await asked(app, "sure")
        assert (question.run.id, *question[1:]) == (run.id, "sure", "Sure?", [1], {"type": "boolean"})
        assert len(await app.questions(project="links")) == 1
        assert await app.questions(project="nobody") == []
        with pytest.raises(BravoError, match="not_found"):
            await run.answer_link("other")
        page, stream = await run.answer_link("sure", ttl="1h"), await run.stream_link()
        assert page.expires_at is not None and stream.expires_at is not None and stream.expires_at < page.expires_at
        if is_real:
            with pytest.raises(BravoError, match="invalid_argument"):
                await run.answer("sure", "perhaps")
            assert "Sure?" in get(page.url)
        await question.run.answer("sure", True)
        assert await run.result() is True
        if is_real:
            assert "hello" in get(stream.url)


def get(url: str) -> str:
    """What a browser gets."""
    return httpx.get(url, trust_env=False, timeout=60).raise_for_status().text

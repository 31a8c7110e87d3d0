"""What a run sends to others arrives once although an attempt breaks off, and again after a retry from that step."""

import asyncio
import json
import uuid
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from bravo_queue import App, BravoError, Fail, Run, RunFailed, wait_for
from bravo_queue._runs.exchange import Exchange
from working import working

pytestmark = pytest.mark.anyio


def lose_first_result(monkeypatch: pytest.MonkeyPatch, meanwhile: Callable[[str], Awaitable[None]]) -> None:
    """The attempt ends when its first step is done, but not yet in the journal."""
    write = Exchange.write

    async def lose(exchange: Exchange, item: str) -> Any:
        if "took_ms" not in item:
            return await write(exchange, item)
        monkeypatch.undo()
        await meanwhile(item)
        raise BravoError("unreachable", "the worker is cut off")

    monkeypatch.setattr(Exchange, "write", lose)


async def fail_and_retry(app: App, run: Run[None]) -> None:
    with pytest.raises(RunFailed, match="on purpose"):
        await run.result()
    journal = await app._client().call("GET", f"/api/v1/jobs/{run.id}/journal")
    await run.retry(from_=journal["entries"][0]["key"])
    with pytest.raises(RunFailed, match="on purpose"):
        await run.result()


@pytest.mark.parametrize("size", [1, 300_000])
async def test_a_signal_is_repeated_only_on_purpose(server: str, size: int, monkeypatch: pytest.MonkeyPatch) -> None:
    app = App(server)
    lose_first_result(monkeypatch, lambda _: asyncio.sleep(0))

    @app.task(queue=uuid.uuid4().hex)
    async def counter() -> int:
        count = 0
        while await wait_for("more"):
            count += 1
        return count

    @app.task(queue=uuid.uuid4().hex)
    async def sender() -> None:
        await counting.signal("more", "x" * size)
        raise Fail("on purpose")

    async with working(app):
        counting = await counter.start()
        await fail_and_retry(app, await sender.start())
        await counting.signal("more", None)
        assert await counting.result() == 2


@pytest.mark.parametrize("size", [1, 1_100_000])
@pytest.mark.parametrize("options", [{"unique_key": "k"}, {"order_key": "k"}])
async def test_a_start_is_repeated_only_on_purpose(
    server: str, options: dict[str, Any], size: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    app, ids = App(server), []

    async def end_the_job(item: str) -> None:
        ids.append(json.loads(item)["entries"][0]["value"][0])
        await app._client().call("POST", f"/api/v1/jobs/{ids[0]}/cancel")

    lose_first_result(monkeypatch, end_the_job)

    @app.task(queue=uuid.uuid4().hex)
    async def mail(text: str) -> None: ...

    @app.task(queue=uuid.uuid4().hex)
    async def sender() -> None:
        ids.append((await mail.options(delay="1d", **options).start("x" * size)).id)
        raise Fail("on purpose")

    async with working(app):
        await fail_and_retry(app, await sender.start())
    assert ids[0] == ids[1] != ids[2]


async def test_a_unique_start_may_have_other_options_in_the_next_attempt(
    server: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    app, delays = App(server), ["1d", "2d"]
    lose_first_result(monkeypatch, lambda _: asyncio.sleep(0))

    @app.task(queue=uuid.uuid4().hex)
    async def mail() -> None: ...

    @app.task(queue=uuid.uuid4().hex, retries=0)
    async def sender() -> None:
        await mail.options(delay=delays.pop(), unique_key="k").start()

    async with working(app):
        await sender.run()
    assert not delays


async def test_signals_that_a_step_sends_in_turn_take_one_entry_each(server: str) -> None:
    app = App(server)

    @app.task(queue=uuid.uuid4().hex)
    async def tell() -> None:
        for number in range(3):
            await other.signal("more", number)

    @app.task(queue=uuid.uuid4().hex)
    async def sender() -> None:
        await tell()

    async with working(app):
        other = await sender.options(delay="1d").start()
        run = await sender.start()
        await run.result()
        assert len((await app._client().call("GET", f"/api/v1/jobs/{run.id}/journal"))["entries"]) == 4

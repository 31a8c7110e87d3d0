"""Workflows that programs and runs start: replaced by functions in the test kit, and at a real node."""

import asyncio
from typing import Any

import pytest

from bravo_queue import App, BravoError, Cancelled, Fail, RunFailed, ask, sleep, wait_for
from working import asked, working

pytestmark = pytest.mark.anyio


@pytest.mark.parametrize("replay", [False, True])
async def test_a_function_of_the_test_takes_the_place_of_a_workflow(replay: bool) -> None:
    app = App()
    inputs: list[Any] = []

    def order(input: Any) -> dict[str, Any]:
        inputs.append(input)
        if input["count"] == 0:
            raise ValueError("nothing to ship")
        return {"ship": input["count"]}

    @app.task
    async def main() -> list[Any]:
        workflow = app.workflow("order")
        started = await workflow.start({"count": 2})
        shipped = await workflow.run({"count": 1})
        await sleep("1h")
        try:
            await workflow.run({"count": 0})
        except RunFailed as error:
            return [shipped, await started.result(), error.code]
        return []

    async with app.test(workflows={"order": order}, replay=replay):
        assert await main.run() == [{"ship": 1}, {"ship": 2}, "failed"]
        assert await app.workflow("order").run({"count": 3}) == {"ship": 3}
        with pytest.raises(RunFailed, match="failed: ValueError: nothing to ship"):
            await app.workflow("order").run({"count": 0})
        with pytest.raises(BravoError, match="no function for workflow 'other'"):
            await app.workflow("other").run()
        await main.register()
    assert [input["count"] for input in inputs] == [2, 1, 0, 3, 0]


async def test_a_cancel_reaches_the_workflow_that_is_waited_for_and_not_the_one_that_was_only_started() -> None:
    app = App()
    ended: list[str] = []

    async def slow(name: str) -> dict[str, Any]:
        await sleep("2h")
        ended.append(name)
        return {}

    @app.task
    async def main() -> None:
        await app.workflow("slow").start("started")
        await app.workflow("slow").run("waited for")

    async with app.test(workflows={"slow": slow}) as cluster:
        run = await main.start()
        await cluster.sleep("1h")
        await run.cancel()
        await cluster.sleep("1d")
    assert ended == ["started"]


async def test_a_registered_task_does_in_a_workflow_all_that_a_run_does(server: str) -> None:
    app = App(server)
    calls: list[str] = []

    @app.task
    async def sketch(topic: str) -> str:
        calls.append(topic)
        return f"on {topic}"

    @app.task
    async def chapter(number: int) -> int:
        return number

    @app.task
    async def novel(topic: str) -> list[Any]:
        return [await sketch(topic), await ask("title"), *await asyncio.gather(chapter.run(1), chapter.run(2))]

    @app.task
    async def publisher() -> dict[str, Any]:
        return await app.workflow("novel").run({"topic": "rice"})

    await novel.register()
    async with working(app):
        workflow = await app.workflow("novel").start({"topic": "tea"})
        await (await asked(app, "title")).run.answer("title", "Tea")
        assert await workflow.result() == {"novel": ["on tea", "Tea", 1, 2]}
        run = await publisher.start()
        await (await asked(app, "title")).run.answer("title", "Rice")
        assert await run.result() == {"novel": ["on rice", "Rice", 1, 2]}
    assert calls == ["tea", "rice"]


async def test_a_run_gets_of_a_workflow_what_a_program_gets(server: str) -> None:
    app = App(server, project="shop")

    @app.task(retries=0)
    async def letters(count: int) -> str:
        if count < 0:
            raise ValueError("too few")
        return "x" * count

    tasks: list[dict[str, Any]] = [
        {"id": "write", "queue": "letters", "input": "{{ input }}", "max_attempts": 1},
        {"id": "never", "queue": "letters", "when": "false"},
    ]

    @app.task
    async def outcomes() -> list[Any]:
        workflow = app.workflow("post", tasks=tasks)
        found = [await workflow.run({"count": 2}), len((await workflow.run({"count": 2_000_000}))["write"])]
        try:
            await workflow.run({"count": -1})
        except RunFailed as error:
            found += [error.code, "too few" in error.detail]
        try:
            await app.workflow("no-such-template").run()
        except BravoError as error:
            found.append("no-such-template" in error.detail)
        return found

    async with working(app):
        expected = [{"write": "xx", "never": None}, 2_000_000, "failed", True, True]
        assert await outcomes() == expected
        assert await outcomes.run() == expected


async def test_a_cancel_goes_down_to_a_workflow_at_a_real_node(server: str) -> None:
    app = App(server)
    began = asyncio.Event()

    @app.task
    async def guard() -> None:
        began.set()
        await wait_for("never")

    @app.task
    async def castle() -> None:
        await app.workflow("watch", tasks=[{"id": "guard", "queue": "guard"}]).run()

    async with working(app):
        run = await castle.start()
        await began.wait()
        await run.cancel()
        cancelled: list[Any] = []
        while not any(workflow["name"] == "watch" for workflow in cancelled):
            await asyncio.sleep(0.02)
            cancelled = (await app._cluster().call("GET", "/api/v1/workflows?status=cancelled"))["workflows"]


async def test_a_retried_workflow_repeats_of_its_run_only_the_child_that_failed(server: str) -> None:
    app = App(server)
    calls: list[str] = []

    @app.task
    async def pour(what: str) -> str:
        calls.append(what)
        if calls == ["water", "tea", "milk"]:
            raise Fail("no milk")
        return what

    @app.task
    async def breakfast() -> list[str]:
        return [await pour("water"), await pour.run("tea"), await pour.run("milk")]

    async with working(app):
        workflow = await app.workflow(
            "morning", tasks=[{"id": "meal", "queue": "breakfast", "max_attempts": 1}]
        ).start()
        with pytest.raises(RunFailed, match="no milk"):
            await workflow.result()
        await app._cluster().call("POST", f"/api/v1/workflows/{workflow.id}/retry")
        assert await workflow.result() == {"meal": ["water", "tea", "milk"]}
    assert calls == ["water", "tea", "milk", "milk"]


async def test_a_run_that_waits_cleans_up_when_its_workflow_is_cancelled(server: str) -> None:
    app = App(server)
    is_tidy = asyncio.Event()

    @app.task
    async def tidy() -> None:
        is_tidy.set()

    @app.task(cleans_up=True)
    async def party() -> None:
        try:
            await ask("more music")
        except Cancelled:
            await tidy()
            raise

    async with working(app):
        workflow = await app.workflow("evening", tasks=[{"id": "party", "queue": "party"}]).start()
        await asked(app, "more music")
        await workflow.cancel()
        await is_tidy.wait()


async def test_a_workflow_takes_signals_and_a_cancel_by_its_handle(server: str) -> None:
    app = App(server)
    workflow = app.workflow("payment", tasks=[{"id": "paid", "wait_signal": "paid"}])
    paid, unpaid = await workflow.start(), await workflow.start()
    await paid.signal("paid", 12)
    assert await paid.result() == {"paid": 12}
    for started in (paid, unpaid):
        await started.cancel()
    with pytest.raises(RunFailed, match="cancelled"):
        await unpaid.result()
    await app.close()


async def test_a_workflow_is_found_by_its_attributes(server: str) -> None:
    app = App(server)
    workflow = app.workflow("found", tasks=[{"id": "one", "timer_ms": 1}])
    started = await workflow.options(metadata={"attributes": {"order": 4711}}).start()
    await workflow.start()
    page = await app._cluster().call("GET", "/api/v1/workflows?consistency=linearizable&filter=attributes.order%3D4711")
    assert [found["id"] for found in page["workflows"]] == [started.id]
    await app.close()

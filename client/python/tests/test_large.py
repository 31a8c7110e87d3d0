"""Arguments and results beyond what a job has room for."""

import json
from typing import Any

import pytest

from bravo_queue import App, BravoError, Run, ask, wait_for
from bravo_queue._artifacts import whole
from working import asked, working

pytestmark = pytest.mark.anyio
LARGE = "é" * 800_000


def doubling() -> App:
    """An app whose tasks take and give large values: a plain job, and a run with steps and children."""
    app = App()

    @app.task
    async def double(text: str, _number: int = 0) -> str:
        return text * 2

    @app.task
    async def nested(text: str) -> list[int]:
        texts = [await double(text), await double.run(text), await (await double.start(text, 1)).result()]
        return [len(text) for text in texts]

    return app


async def test_large_values_are_artifacts_that_nobody_sees() -> None:
    app = doubling()
    async with app.test(replay=True) as cluster:
        assert await app._tasks["double"].run(LARGE) == LARGE * 2
        assert await app._tasks["nested"].run(LARGE) == [1_600_000] * 3
        assert all(len(versions) == 1 for versions in cluster._memory.artifacts.values()), "a replay stores none again"


async def test_large_values_go_through_a_real_node(server: str) -> None:
    app = doubling()
    app._servers = [server]
    async with working(app):
        assert await app._tasks["double"].run(LARGE) == LARGE * 2
        assert await app._tasks["nested"].run(LARGE) == [1_600_000] * 3


async def test_a_large_signal_reaches_its_run_and_a_name_of_something_else_stays_one(server: str) -> None:
    app = App(server, project="large")

    @app.task
    async def listen() -> list[Any]:
        return [await ask("large-text", schema={"type": "string"}), await wait_for("other")]

    other = {"$artifact": {"path": "runs/secret", "version": 1}}
    async with working(app):
        await app._cluster().call("PUT", "/api/v1/artifacts/large/runs/secret", "1")
        run = await listen.start()
        await asked(app, "large-text")
        with pytest.raises(BravoError, match="invalid_argument"):
            await run.answer("large-text", [LARGE])
        await run.answer("large-text", LARGE)
        await run.signal("other", other)
        assert await run.result() == [LARGE, other]


async def test_expressions_read_the_small_members_of_large_values_and_hand_on_the_others(server: str) -> None:
    app = App(server, project="large")

    @app.task
    async def joined(texts: list[str]) -> str:
        return "".join(texts)

    join = {"id": "join", "queue": "joined", "when": "input.go", "input": {"texts": ["{{ input.text }}", "!"]}}
    again: dict[str, Any] = {
        "id": "again",
        "queue": "joined",
        "depends_on": ["join", "more"],
        "when": "tasks.more.result.go",
    }
    again["input"] = {"texts": ["{{ tasks.join.result }}", "{{ tasks.more.result.text }}"]}
    workflow = app.workflow("large", tasks=[join, {"id": "more", "wait_signal": "more"}, again])
    value = {"go": True, "text": LARGE}

    @app.task
    async def joining() -> dict[str, Any]:
        return await app.workflow("large", tasks=[join]).run(value)

    async with working(app):
        started = await workflow.start(value)
        await started.signal("more", value)
        assert await started.result() == {"join": f"{LARGE}!", "more": value, "again": f"{LARGE}!{LARGE}"}
        assert await joining.run() == {"join": f"{LARGE}!"}


async def test_a_function_that_stands_for_a_workflow_gets_its_large_input() -> None:
    app = App()
    async with app.test(workflows={"count": lambda input: {"count": len(input["text"])}}):
        assert await app.workflow("count").run({"text": LARGE}) == {"count": len(LARGE)}


async def test_large_bytes_of_another_language_are_the_one_argument(server: str) -> None:
    app = App(server)

    @app.task
    async def measured(content: Any) -> list[Any]:
        return [type(content).__name__, len(content)]

    async with working(app):
        cluster, name = app._cluster(), {"path": "arguments/bytes", "version": 1, "bytes": True}
        await cluster.call("PUT", "/api/v1/artifacts/default/arguments/bytes", LARGE)
        job = json.dumps({"queue": "measured", "payload": {"$artifact": name}})
        (made,) = (await cluster.call("POST", "/api/v1/jobs", job))["jobs"]
        assert await Run(app, made["id"]).result() == ["bytes", 1_600_000]


@pytest.mark.parametrize("path", ["secret", "runs/../../other/secret"])
async def test_a_name_of_what_no_library_keeps_stays_as_it_is(server: str, path: str) -> None:
    app, name = App(server), {"$artifact": {"path": path, "version": 1}}
    for project in ("default", "other"):
        await app._cluster().call("PUT", f"/api/v1/artifacts/{project}/secret", "1")
    assert await whole(app._cluster(), "default", name) == name
    assert await whole(app._cluster(), "default", [name], is_in_workflow=True) == [name]
    await app.close()

"""The present span goes with what is started, and is the present one where that is done."""

import os
import subprocess
import sys
import uuid
from contextlib import AbstractContextManager
from typing import Any

import pytest
from opentelemetry import trace

from bravo_queue import App, BravoError
from bravo_queue._tracing import traced
from working import working

pytestmark = pytest.mark.anyio

TRACE = 0x4BF92F3577B34DA6A3CE929D0E0E4736
PARENT = f"00-{TRACE:032x}-0000000000000007-01"


def span(id: int) -> AbstractContextManager[trace.Span]:
    context = trace.SpanContext(TRACE, id, False, trace.TraceFlags(1), trace.TraceState([("vendor", "x")]))
    return trace.use_span(trace.NonRecordingSpan(context))


def seen() -> list[Any]:
    context = trace.get_current_span().get_span_context()
    return [f"{context.trace_id:x}", context.span_id, context.is_remote, context.trace_state.to_header()]


async def metadata(app: App, id: str) -> Any:
    return (await app._cluster().call("GET", f"/api/v1/jobs/{id}"))["metadata"]


async def test_functions_of_jobs_children_and_workflows_run_in_the_span_of_the_caller(server: str) -> None:
    app = App(server)

    @app.task
    def traced_plain() -> list[Any]:
        return seen()

    @app.task
    async def traced_parent() -> list[Any]:
        return [seen(), await traced_plain.run()]

    workflow = app.workflow("traced", tasks=[{"id": "one", "queue": "traced_plain", "input": {}}])
    expected = [f"{TRACE:x}", 7, True, "vendor=x"]
    async with working(app):
        with span(7):
            assert await traced_parent.run() == [expected, expected]
            assert await workflow.run() == {"one": expected}
        assert await traced_plain.run() == ["0", 0, False, ""]


async def test_the_span_joins_the_metadata_unless_that_names_one(server: str) -> None:
    app = App(server)

    @app.task
    async def traced_idle() -> None: ...

    with span(7):
        joined = await traced_idle.options(metadata={"a": 1}).start()
        named = await traced_idle.options(metadata={"traceparent": "own"}).start()
    assert await metadata(app, joined.id) == {"a": 1, "traceparent": PARENT, "tracestate": "vendor=x"}
    assert await metadata(app, named.id) == {"traceparent": "own"}
    assert not await metadata(app, (await traced_idle.start()).id)
    await app.close()


async def test_a_start_that_a_replay_may_repeat_names_the_span_of_its_run(server: str) -> None:
    app = App(server)

    @app.task
    async def traced_ordered() -> None: ...

    @app.task
    async def traced_starter() -> str:
        with span(8):
            return (await traced_ordered.options(order_key=uuid.uuid4().hex).start()).id

    async with working(app):
        with span(7):
            started = await traced_starter.run()
        assert (await metadata(app, started))["traceparent"] == PARENT


async def test_a_cluster_whose_workflows_have_no_metadata_starts_them_without_the_span(
    server: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    app = App(server)
    call = app._cluster().call

    async def as_before(method: str, path: str, body: str) -> Any:
        if "metadata" in body:
            raise BravoError("conflict", "not every node knows this yet")
        return await call(method, path, body)

    with span(7), monkeypatch.context() as patch:
        patch.setattr(app._cluster(), "call", as_before)
        started = await app.workflow("old", tasks=[{"id": "one", "timer_ms": 1}]).start()
    assert await started.result() == {"one": None}
    await app.close()


def test_the_library_does_without_opentelemetry() -> None:
    code = f"""
import sys
sys.modules["opentelemetry"] = None
from bravo_queue._tracing import traced, within
assert traced({{}}) == {{}}
with within({{"traceparent": "{PARENT}", "tracestate": 1}}):
    assert traced({{}}) == {{"metadata": {{"traceparent": "{PARENT}"}}}}
"""
    subprocess.run([sys.executable, "-c", code], env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}, check=True)


def test_metadata_that_is_full_goes_without_the_span() -> None:
    fields = {"metadata": {"text": "x" * 16_350}}
    with span(7):
        assert traced(fields) is fields

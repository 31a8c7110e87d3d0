"""What the code of a run may call besides tasks."""

import asyncio
from typing import Any

from . import _artifacts as artifacts
from ._duration import Duration, seconds
from ._payload import encoded
from ._runs.home import at_home
from ._runs.scope import Scope, digest, present


async def ask(
    name: str, *, timeout: Duration | None = None, title: str | None = None, data: Any = None, schema: Any = None
) -> Any:
    """Asks people a question, and gives the first answer: what `Run.answer` or the inbox sends. None after `timeout`.

    `title` and `data` are what they see, and `schema` is the JSON Schema of an answer. No worker is held meanwhile.
    """
    question = {"title": title, "data": data, "schema": schema}
    asked = {what: value for what, value in question.items() if value is not None}
    encoded(asked, "a question")
    return await _signal("ask", name, {"signal": name, "question": asked}, timeout)


async def wait_for(name: str, *, timeout: Duration | None = None) -> Any:
    """The next value that `Run.signal` sends under this name, also if it came earlier. None after `timeout`."""
    return await _signal("signal", name, {"signal": name}, timeout)


async def sleep(duration: Duration) -> None:
    """Waits, for days if need be, without holding a worker. Outside of a run it is asyncio's."""
    scope, length = present(), seconds(duration)
    if scope is None:
        await asyncio.sleep(length)
        return
    run, key = scope.run, scope.key(f"sleep:{length:g}")
    await at_home(run, lambda owner: run.wait(key, f"sleep({duration!r})", {}, length, owner))


async def emit(data: Any) -> None:
    """Sends JSON to those who watch the run. It is not kept, and a step that is done again sends it again."""
    scope = present()
    if scope is not None:
        await at_home(scope.run, lambda _: scope.run.emitted.emit(scope, data))


def step_id() -> str:
    """The same in each attempt of the present step, and in no other: an idempotency key for whatever it calls."""
    scope = _scope("step_id")
    return f"{scope.run.journal.id}-{digest(scope.step)}"


async def _signal(kind: str, name: str, fields: dict[str, Any], timeout: Duration | None) -> Any:
    scope = _scope(kind)
    run, key = scope.run, scope.key(f"{kind}:{name}")
    length = None if timeout is None else seconds(timeout)

    async def answer(owner: Any) -> Any:
        with run.waits.taking(key, fields):
            value = await run.outcome(await run.wait(key, f"{kind} {name!r}", fields, length, owner))
            if not artifacts.is_signal(run.journal.id, value):
                return value
            with run.order.loading():
                return await run.insist(lambda: artifacts.whole(run.exchange.cluster, run.journal.project, value))

    return await at_home(run, answer)


def _scope(what: str) -> Scope:
    scope = present()
    if scope is None:
        raise RuntimeError(f"{what} belongs into the code of a run: a task that a worker does")
    return scope

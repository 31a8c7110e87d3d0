"""Runs an app's tasks on a cluster in memory."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any

from ._duration import Duration, milliseconds
from ._heartbeat import Heartbeat
from ._memory import Memory
from ._memory.job import WORKFLOWS
from ._runs.batch import apart
from ._runs.exchange import Exchange
from ._runs.idle import tasks_known
from ._runs.replays import Replays
from ._task import Task
from ._worker import Worker

if TYPE_CHECKING:
    from ._app import App

_CONCURRENCY = 100
_PATIENCE_S, _LOOK_S = 1.0, 0.05

Functions = Mapping[str, Callable[..., Any]]


class TestCluster:
    """The cluster of a test, and its time, which skips to whatever is due next while the test waits for a result."""

    __test__ = False

    def __init__(self, memory: Memory) -> None:
        self._memory = memory

    @property
    def now(self) -> datetime:
        """The cluster's time."""
        return datetime.fromtimestamp(self._memory.jobs.now_ms / 1000, timezone.utc)

    async def sleep(self, duration: Duration) -> None:
        """Lets this time pass, with all that is due in it."""
        await self._memory.pass_time(milliseconds(duration))

    async def questions(self) -> list[dict[str, Any]]:
        """What people are asked at the moment."""
        await self._memory.settle()
        answer = await self._memory.call("GET", "/api/v1/questions")
        questions: list[dict[str, Any]] = answer["questions"]
        return questions


@asynccontextmanager
async def tested(app: App, functions: Functions, workflows: Functions, replay: bool) -> AsyncIterator[TestCluster]:
    """Works meanwhile, with some functions in the place of the tasks and workflows with their names."""
    if unknown := functions.keys() - app._tasks.keys():
        raise ValueError(f"there is no task named {unknown.pop()!r}")
    if app._memory is not None:
        raise RuntimeError("the app is in a test already")
    app._replaced = {name: _alike(app._tasks[name], function) for name, function in functions.items()}
    memory = app._memory = Memory()
    memory.workflows = set(workflows)
    tasks = app._tasks | {WORKFLOWS: _in_place_of(app, workflows)}
    exchange = Exchange(
        memory, 30_000, 0, _PATIENCE_S, lambda: memory.jobs.now_ms / 1000, Replays() if replay else None, _LOOK_S
    )
    queues = sorted({task.queue for task in tasks.values()})
    with tasks_known(asyncio.get_running_loop()):
        worker = Worker(tasks, exchange, _Heartbeat(lambda: memory, 30), queues, _CONCURRENCY, 0)
        work = apart(worker.run(asyncio.Event()))
        try:
            yield TestCluster(memory)
        finally:
            work.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await work
            app._memory, app._replaced = None, {}


def _in_place_of(app: App, workflows: Functions) -> Task[Any, Any, Any]:
    """The task that does the jobs which stand for workflows."""

    async def workflow(name: str, input: Any) -> dict[str, Any]:
        results = workflows[name](input)
        results = await results if inspect.isawaitable(results) else results
        if not isinstance(results, dict):
            raise TypeError(f"the function for workflow {name!r} gives no dict of results by the ids of its tasks")
        return results

    return Task(app, workflow, WORKFLOWS, WORKFLOWS, 0, None)


def _alike(task: Task[Any, Any, Any], function: Callable[..., Any]) -> Callable[..., Any]:
    """The function as callers of the task expect it: one that can be awaited if the task can."""
    if inspect.iscoroutinefunction(function) == task._is_async:
        return function
    if not task._is_async:
        raise TypeError(f"{task.name} is a plain function, and what takes its place is async")

    async def call(*args: Any, **kwargs: Any) -> Any:
        result = function(*args, **kwargs)
        return await result if inspect.isawaitable(result) else result

    return call


class _Heartbeat(Heartbeat):
    """Tells of cancels at once, in the event loop of the test."""

    def _begin(self) -> None:
        self._every_s = 0.005
        self._beats = apart(self._beat())

    async def close(self) -> None:
        """Ends it."""
        self._ended.set()
        await self._beats

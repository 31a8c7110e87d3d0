"""Calls of tasks inside of a run: each is done once, and its result is in the journal."""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import json
import random
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from .._call import Call
from .._errors import Fail, RetryLater, Unknown
from .._payload import copied
from .._types import Types
from . import failure
from .caught import Owner
from .execution import Execution
from .home import at_home, from_thread
from .journal import PAUSED
from .scope import SCOPE, Scope, fitted

if TYPE_CHECKING:
    from .._task import Task

_PAUSE_S, _PAUSE_MAX_S = 1.0, 300.0


@dataclass
class Work:
    """What a step does."""

    name: str
    function: Callable[..., Any]
    types: Types
    retries: int = 0
    timeout_s: float | None = None
    is_once: bool = False
    is_final: Callable[[Exception], bool] = field(default=lambda error: isinstance(error, Fail))
    """Whether another attempt would fail like this one."""


def called(scope: Scope, task: Task[Any, Any, Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
    """What a call gives: a coroutine for an `async` function, and the result for a plain one."""
    run = scope.run
    work = Work(task.name, task._function, task._types, task._retries or 0, task._timeout_s, task._is_once)
    label = "" if run.exchange.replays is None else task._shown(args, kwargs)
    step = Step(run, task._next_key(scope, args, kwargs), label, work, args, kwargs)
    if task._is_async:
        return at_home(run, step.result)
    if threading.get_ident() == run.thread_id:
        return step.result_here()
    return from_thread(run, step.result)


class Step:
    """One call. Its key is that of the task and the arguments, so that it is found wherever the code comes to it."""

    def __init__(
        self, run: Execution, key: str, label: str, work: Work, args: tuple[Any, ...] = (), kwargs: Any = None
    ) -> None:
        self._run, self._key, self._label, self._work = run, key, label, work
        self._args, self._kwargs = args, kwargs or {}

    async def result(self, owner: Owner) -> Any:
        """The result that the journal has, else that of the function."""
        entry = await self._run.step(self._key, self._label, self._done, owner)
        return self._work.types.read(await self._run.outcome(entry))

    def result_here(self) -> Any:
        """The same where nobody can wait for the cluster, since an `async` function calls a plain one.

        There are no further attempts, and the result is written with whatever the run does next.
        """
        run, work = self._run, self._work
        run.check()
        entry = run.find(self._key, self._label)
        if entry is not None and "value" in entry:
            return work.types.read(copied(entry["value"]))
        if entry is not None and "error" in entry:
            raise failure.read(entry["error"])
        if work.is_once:
            raise RuntimeError(f"{work.name} is done once at most: call it by asyncio.to_thread")
        context = contextvars.copy_context()
        context.run(SCOPE.set, Scope(run, self._key))
        try:
            result = context.run(work.function, *self._args, **self._kwargs)
            if inspect.isawaitable(result):
                return result
            text = work.types.written(result)
        except Exception as error:
            raise run.failed(self._key, error, None) from None
        run.journal.note_value(self._key, text)
        return work.types.read(json.loads(text))

    async def _done(self) -> str:
        """Calls the function, and gives the members of the entry."""
        run, types = self._run, self._work.types
        await self._resume_pause()
        if not self._work.is_once:
            return await run.packed(self._key, types.written(await self._tried()))
        await self._begin_once()
        try:
            return await run.packed(self._key, types.written(await self._tried()))
        except Exception as error:
            # It is not done again, so its failure is for good.
            return f'"error":{failure.written(error)}'

    async def _begin_once(self) -> None:
        """Writes that an attempt begins. Only one that said that it did nothing, by RetryLater, has a successor."""
        run, count = self._run, self._pauses("declined")
        key = self._key_of("began", count) if count else self._key
        entry = await run.write(key, '"began":true')
        if key in run.begun_once or entry.get("lease_token", run.journal.token) != run.journal.token:
            raise Unknown(self._key)
        run.begun_once.add(key)

    async def _tried(self) -> Any:
        """The function's result, after as many attempts as the task has. Pauses between them are waits of the run."""
        run, work = self._run, self._work
        failures, laters = self._pauses("retry"), self._pauses("later")
        while True:
            try:
                return await self._attempt()
            except RetryLater as later:
                laters += 1
                if work.is_once:
                    await run.write(self._key_of("declined", self._pauses("declined") + 1), '"value":null')
                await self._pause(self._key_of("later", laters), later._pause_ms / 1000)
                if work.is_once:
                    await self._begin_once()
            except Exception as error:
                failures += 1
                if work.is_once or work.is_final(error) or failures > work.retries:
                    raise
                pause_s = min(_PAUSE_S * 2 ** (failures - 1), _PAUSE_MAX_S)
                await self._pause(self._key_of("retry", failures), pause_s * random.uniform(0.8, 1))

    async def _pause(self, key: str, seconds: float) -> None:
        self._run.waits.pauses.add(key)
        await self._run.sleep(key, seconds)

    async def _resume_pause(self) -> None:
        """Waits out a pause during which something else woke the run. The cluster still has its first end."""
        for kind in ("retry", "later"):
            key = self._key_of(kind, self._pauses(kind) + 1)
            if (paused := self._run.journal.entries.get(fitted(key, PAUSED))) is not None:
                await self._pause(key, paused["value"] / 1000)

    def _key_of(self, kind: str, count: int) -> str:
        return fitted(self._key, f"/~{kind}#{count}")

    def _pauses(self, kind: str) -> int:
        """How many of them earlier executions were in."""
        count = 0
        while self._run.look_up(self._key_of(kind, count + 1), f"{self._label}, {kind}") is not None:
            count += 1
        return count

    async def _attempt(self) -> Any:
        """Calls the function in a task of its own, whose time may be over."""
        context, scope = contextvars.copy_context(), Scope(self._run, self._key)
        context.run(SCOPE.set, scope)
        self._run.begin_attempt(scope)
        call = Call(self._work.function, list(self._args), self._kwargs)
        attempt = context.run(asyncio.ensure_future, call.result())
        is_late = False

        def stop() -> None:
            nonlocal is_late
            is_late = True
            attempt.cancel()

        timer = None if self._work.timeout_s is None else self._run.loop.call_later(self._work.timeout_s, stop)
        try:
            await asyncio.wait([attempt])
            if is_late:
                raise TimeoutError(f"{self._work.name} took longer than {self._work.timeout_s:g} s")
            return attempt.result()
        finally:
            if timer is not None:
                timer.cancel()
            if not attempt.done():
                attempt.cancel()
                await asyncio.wait([attempt])
            self._run.failures.forget(self._key)
            self._run.leave(scope)

"""A function that can be called here, and run by a worker."""

from __future__ import annotations

import copy
import functools
import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, TypeVar, cast

from ._duration import Duration, milliseconds, seconds
from ._enqueue import enqueue, run_child
from ._payload import packed
from ._register import register
from ._run import Run
from ._runs.scope import Scope, digest, present
from ._runs.steps import called
from ._types import Types

if TYPE_CHECKING:
    from ._app import App

P = ParamSpec("P")
C = TypeVar("C")
R = TypeVar("R")


class Task(Generic[P, C, R]):
    """Made by `App.task`.

    Calling it is a plain call of the function, or a step where the caller is itself a run: done once, whatever dies
    afterwards. The other methods need a cluster.
    """

    def __init__(
        self,
        app: App,
        function: Callable[P, C],
        name: str,
        queue: str,
        retries: int | None,
        timeout: Duration | None,
        once: bool = False,
        cleans_up: bool = False,
    ) -> None:
        functools.update_wrapper(self, function)
        self._app = app
        self._own_function = function
        self._types = Types(function)
        # A decorator may hide that a function is async.
        self._is_async = inspect.iscoroutinefunction(inspect.unwrap(function))
        self._timeout_s = None if timeout is None else seconds(timeout)
        self._retries = retries
        self._is_once = once
        self._cleans_up = cleans_up
        self._key: str | None = None
        self.name = name
        self.queue = queue
        self._fields: dict[str, Any] = {"queue": queue}
        if retries is not None:
            self._fields["max_attempts"] = retries + 1
        if queue != name:
            self._fields["metadata"] = {"task": name}

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> C:
        scope = present()
        if scope is None:
            return cast(C, self._function(*args, **kwargs))
        return cast(C, called(scope, self, args, kwargs))

    async def start(self, *args: P.args, **kwargs: P.kwargs) -> Run[R]:
        """Enqueues a run with these arguments. When this returns, a majority of the nodes has it on disk."""
        (run,) = await enqueue(self, [(args, kwargs)])
        return run

    async def run(self, *args: P.args, **kwargs: P.kwargs) -> R:
        """Runs the function on a worker, and waits for its result.

        Where the caller is itself a run, no worker is held for the wait, and this one ends with it unless it has a
        unique, run or order key.
        """
        scope = present()
        if scope is None or self._is_shared:
            return await (await self.start(*args, **kwargs)).result()
        return cast(R, await run_child(scope, self, args, kwargs))

    async def start_many(self, calls: Iterable[Sequence[Any] | Mapping[str, Any]]) -> list[Run[R]]:
        """Enqueues up to 1,000 runs in one call, all or none. Each has its arguments as a list, or a dict by name."""
        arguments: list[tuple[Sequence[Any], Mapping[str, Any]]] = []
        for call in calls:
            if isinstance(call, str | bytes) or not isinstance(call, Sequence | Mapping):
                raise TypeError(f"the arguments of a run are a list or a dict, not {call!r}")
            arguments.append(((), call) if isinstance(call, Mapping) else (call, {}))
        return await enqueue(self, arguments) if arguments else []

    async def register(self) -> None:
        """Makes a template of this task, with its name, its docstring and the schema of its parameters.

        Workflows and schedules start runs by that. It takes an administrator's key. Repeating it changes nothing.
        """
        await register(self)

    def options(
        self,
        *,
        delay: Duration | None = None,
        priority: int | None = None,
        unique_key: str | None = None,
        run_key: str | None = None,
        order_key: str | None = None,
        metadata: Mapping[str, Any] | None = None,
        requirements: Mapping[str, str] | None = None,
        key: str | None = None,
    ) -> Task[P, C, R]:
        """The same task with options for its runs.

        They start after `delay`. Of those that wait, the highest `priority` of 0 to 9 goes first. While a run with a
        `unique_key` is not over, `start` gives that one again; with a `run_key` also after its end, as long as the
        cluster keeps it. Runs with the same `order_key` go one after the other. `metadata` is a JSON object that is
        kept with the job. Only workers whose `labels` have the `requirements` get them, after waits too.

        `key` names a step in its run's journal, in place of the task's name and a digest of the arguments.
        """
        if unique_key is not None and run_key is not None:
            raise ValueError("a run has a unique_key or a run_key, not both")
        fields: dict[str, Any] = {"priority": priority, "unique_key": unique_key, "order_key": order_key}
        if run_key is not None:
            fields |= {"unique_key": run_key, "unique_while_kept": True}
        fields["delay_ms"] = None if delay is None else milliseconds(delay)
        fields["requirements"] = None if requirements is None else dict(requirements)
        if metadata is not None:
            if "task" in metadata:
                raise ValueError("`task` in a run's metadata is the library's")
            fields["metadata"] = self._fields.get("metadata", {}) | dict(metadata)
        task = copy.copy(self)
        task._fields = self._fields | {name: value for name, value in fields.items() if value is not None}
        if unique_key is not None:
            task._fields.pop("unique_while_kept", None)
        task._key = key or self._key
        return task

    @property
    def _is_shared(self) -> bool:
        """Whether its runs have a key that holds across their queue. Such a run is nobody's child."""
        return "unique_key" in self._fields or "order_key" in self._fields

    @property
    def _function(self) -> Callable[..., Any]:
        """The function, or what a test has in its place."""
        return self._app._replaced.get(self.name, self._own_function)

    def _payload(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
        return packed(self._own_function, *self._types.plain(args, kwargs))

    def _next_key(self, scope: Scope, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
        """Names a call in the journal of the run that makes it."""
        if self._key is not None:
            return scope.key(self._key)
        return scope.key(f"{self.name}:{digest(self._types.canonical(args, kwargs))}")

    def _shown(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
        """A call as people read it."""
        arguments = [repr(value) for value in args] + [f"{name}={value!r}" for name, value in kwargs.items()]
        text = ", ".join(arguments)
        return f"{self.name}({text if len(text) <= 200 else text[:200] + '…'})"

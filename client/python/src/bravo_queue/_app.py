"""A program's tasks, and the cluster that runs them."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Awaitable, Callable, Collection, Coroutine, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from typing import TYPE_CHECKING, Any, ParamSpec, Protocol, TypeVar, overload
from urllib.parse import urlencode

from ._client import Client, key_of, servers_of
from ._cluster import Cluster
from ._duration import Duration, seconds
from ._errors import BravoError
from ._run import Question, Run
from ._runs.scope import present
from ._task import Task
from ._workflow import Workflow

if TYPE_CHECKING:
    from ._memory import Memory
    from ._testing import TestCluster

_WAIT_S, _WAITS_MAX = 10.0, 256
_PAUSE_S, _PAUSE_MAX_S = 0.02, 2.0
P = ParamSpec("P")
R = TypeVar("R")


class Decorator(Protocol):
    """Makes a task of a function."""

    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, Coroutine[Any, Any, R], R]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Task[P, R, R]: ...


class App:
    """Tasks and their cluster.

    `servers` are the URLs of nodes, in a list or with commas between; without them BRAVO_SERVER has them, else it is
    http://127.0.0.1:7700. The API key is `api_key`, or that of BRAVO_API_KEY or BRAVO_API_KEY_FILE. What is started
    belongs to `project`, else to that of the key, or `default`. Nothing is sent before the first call.
    """

    def __init__(
        self, servers: str | Sequence[str] | None = None, *, api_key: str | None = None, project: str | None = None
    ) -> None:
        self._servers = servers_of(servers)
        self._api_key = key_of(api_key)
        self._project = project
        self._tasks: dict[str, Task[Any, Any, Any]] = {}
        self._clients: dict[asyncio.AbstractEventLoop, Client] = {}
        self._lock = threading.Lock()
        self._memory: Memory | None = None
        self._waits, self._has_waits = 0, True
        self._replaced: dict[str, Callable[..., Any]] = {}

    @overload
    def task(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, Coroutine[Any, Any, R], R]: ...
    @overload
    def task(self, function: Callable[P, R], /) -> Task[P, R, R]: ...
    @overload
    def task(
        self,
        /,
        *,
        name: str | None = None,
        queue: str | None = None,
        retries: int | None = None,
        timeout: Duration | None = None,
        once: bool = False,
        cleans_up: bool = False,
    ) -> Decorator: ...
    def task(
        self,
        function: Callable[..., Any] | None = None,
        /,
        *,
        name: str | None = None,
        queue: str | None = None,
        retries: int | None = None,
        timeout: Duration | None = None,
        once: bool = False,
        cleans_up: bool = False,
    ) -> Any:
        """Makes a task of a function, `async` or plain.

        Its name is the function's unless given, and its queue has the same name unless given. A run that fails is
        repeated up to `retries` times, or as the queue says; one that takes longer than `timeout` fails. A step is
        repeated within its run, and not at all unless `retries` says so.

        A step with `once` is not done twice, even if its worker dies: its run gets `Unknown` then. A run that waits and
        is cancelled just ends; with `cleans_up` it goes on with `Cancelled` at its wait.
        """

        def made(function: Callable[..., Any]) -> Task[Any, Any, Any]:
            called = name or function.__name__
            if called in self._tasks:
                raise ValueError(f"there are two tasks named {called!r}")
            task: Task[Any, Any, Any] = Task(self, function, called, queue or called, retries, timeout, once, cleans_up)
            self._tasks[called] = task
            return task

        return made if function is None else made(function)

    def workflow(self, name: str, *, tasks: Sequence[Mapping[str, Any]] | None = None) -> Workflow:
        """The workflow of the template with this name, or one of these `tasks`: `await app.workflow("a").run({…})`."""
        return Workflow(self, name, tasks)

    async def questions(self, *, project: str | None = None) -> list[Question]:
        """What runs ask people at the moment: up to 1,000, each project's oldest first, of one or of all."""
        query = urlencode({"limit": 1000} | ({} if project is None else {"project_id": project}))
        if self._memory is not None and present() is None:
            await self._memory.settle()
        answer = await self._cluster().call("GET", f"/api/v1/questions?{query}")
        return [
            Question(Run(self, one["job_id"]), one["name"], one.get("title") or "", one.get("data"), one.get("schema"))
            for one in answer["questions"]
        ]

    async def work(
        self,
        queues: Collection[str] | None = None,
        *,
        concurrency: int = 10,
        lease: Duration = "30s",
        grace: Duration = "30s",
        labels: Mapping[str, str] | None = None,
    ) -> None:
        """Runs tasks, up to `concurrency` at once, from these queues, or from those of all tasks.

        Returns after SIGTERM or SIGINT: it takes no more jobs, and gives back what is not done after `grace`. When a
        worker dies, others get its jobs after `lease`. `labels` say what it is, for runs with `requirements`.
        """
        from ._heartbeat import Heartbeat
        from ._runs.exchange import Exchange
        from ._runs.idle import tasks_known
        from ._signals import stopped_by_signals
        from ._worker import Worker

        if isinstance(queues, str):
            raise TypeError("queues are a list")
        known = {task.queue for task in self._tasks.values()}
        wanted = known if queues is None else set(queues)
        if wanted - known or not wanted:
            raise ValueError(
                f"no task has the queue {', '.join(sorted(wanted - known))}" if wanted else "there are no tasks"
            )
        lease_s = seconds(lease)
        exchange, heartbeat = Exchange(self._new_client(), int(lease_s * 1000)), Heartbeat(self._new_client, lease_s)
        worker = Worker(self._tasks, exchange, heartbeat, sorted(wanted), concurrency, seconds(grace), labels)
        with stopped_by_signals() as stopped, tasks_known(asyncio.get_running_loop()):
            await worker.run(stopped)

    def test(
        self,
        replaced: Mapping[str, Callable[..., Any]] | None = None,
        /,
        *,
        replay: bool = False,
        workflows: Mapping[str, Callable[[Any], Any]] | None = None,
        **functions: Callable[..., Any],
    ) -> AbstractAsyncContextManager[TestCluster]:
        """Runs the tasks without a server: `async with app.test(llm=lambda prompt: "text"):`.

        Functions take the place of the tasks with their names, here or in `replaced`. While the test waits for a
        result, time skips to whatever is due next. Each of `workflows` takes the place of the workflow with its name:
        it gets the input, and gives the results by the ids of the tasks.

        With `replay`, each run begins anew from its journal after every step, as it does when its worker dies. A run
        that takes another way then is dead, with an error that says where.
        """
        from ._testing import tested

        return tested(self, dict(replaced or {}) | functions, workflows or {}, replay)

    async def close(self) -> None:
        """Closes this event loop's connections. The next call opens new ones."""
        with self._lock:
            client = self._clients.pop(asyncio.get_running_loop(), None)
        if client is not None:
            await client.close()

    async def _awaited(self, path: str, end_of: Callable[[Any], Awaitable[R | None]]) -> R:
        """Reads a job or a workflow until `end_of` finds that it is over."""
        pause = _PAUSE_S
        while True:
            began = time.monotonic()
            if (end := await end_of(await self._read(path))) is not None:
                return end
            # A node that waited is asked again at once, so that the end is heard of when it comes.
            if time.monotonic() - began < _WAIT_S / 2:
                await asyncio.sleep(pause)
                pause = min(pause * 1.5, _PAUSE_MAX_S)

    async def _read(self, path: str) -> Any:
        """A job, when it is over or after some time. A program that waits for thousands keeps few calls open."""
        if not self._has_waits or self._waits >= _WAITS_MAX:
            return await self._cluster().call("GET", path)
        self._waits += 1
        try:
            return await self._cluster().call("GET", f"{path}?wait_ms={_WAIT_S * 1000:.0f}", wait_s=_WAIT_S)
        except BravoError as error:
            if error.code != "invalid_argument":
                raise
            # Nodes of earlier versions answer at once.
            self._has_waits = False
            return await self._cluster().call("GET", path)
        finally:
            self._waits -= 1

    def _cluster(self) -> Cluster:
        return self._client() if self._memory is None else self._memory

    def _client(self) -> Client:
        """Connections belong to an event loop, and a program may run several, one after the other or in threads."""
        loop = asyncio.get_running_loop()
        with self._lock:
            for ended in [other for other in self._clients if other.is_closed()]:
                del self._clients[ended]
            if loop not in self._clients:
                self._clients[loop] = self._new_client()
            return self._clients[loop]

    def _new_client(self) -> Client:
        return Client(self._servers, self._api_key)

"""One leased job: its function is called, and what comes of it is how the lease ends."""

import asyncio
import json
import logging
from collections.abc import Callable, Mapping
from typing import Any

from . import _artifacts as artifacts
from ._call import Call
from ._client import OUTAGE
from ._errors import BravoError, Fail, RetryLater
from ._payload import copied, unpacked
from ._runs.exchange import Exchange
from ._runs.execution import CANCELLED, LOST, Execution
from ._runs.failure import text
from ._runs.journal import Journal
from ._task import Task
from ._tracing import within

log = logging.getLogger("bravo_queue")

LATE, STOPPED = "timeout", "stopped"
"""Why a function is told to stop, beside what the cluster says."""


class Job:
    """A lease, and the function that runs under it. With an `exchange` it is a run, whose calls of tasks are steps."""

    def __init__(
        self, leased: Mapping[str, Any], tasks: Mapping[str, Task[Any, Any, Any]], exchange: Exchange | None = None
    ) -> None:
        self.id: str = leased["id"]
        self.token: int = leased["lease_token"]
        self._leased = leased
        self._project: str = leased.get("project_id") or "default"
        self._tasks = tasks
        self._exchange = exchange
        self._work: asyncio.Future[Any] | None = None
        self._call: Call | None = None
        self._run: Execution | None = None
        self._why: str | None = None

    def stop(self, why: str) -> None:
        """Cancels the function, once, so that it can clean up. A plain one runs on, and its result is dropped."""
        if self._work is not None and self._work.done():
            return
        is_first = self._why is None
        if is_first or why == LOST:
            self._why = why
        if self._run is not None and why != CANCELLED:
            self._run.drop()
        elif is_first and self._run is not None:
            self._run.cancelled.wanted()
        elif is_first and self._work is not None:
            self._work.cancel()

    async def run(self) -> tuple[str, str] | None:
        """Calls the function: `acks` or `nacks`, and the item for it. None if the lease is over."""
        if self._why == CANCELLED and self._leased.get("journal"):
            # The code may have something to clean up. It hears of the cancel again.
            self._why = None
        if self._why is not None:
            return self.given_back()
        try:
            task = self._task()
            payload = await self._payload()
            call = self._call_of(task, payload)
        except Exception as error:
            return self._failed(error)
        if self._why is not None:
            return self.given_back()
        timer = None
        if task._timeout_s is not None:
            timer = asyncio.get_running_loop().call_later(task._timeout_s, self.stop, LATE)
        try:
            with within(self._leased["metadata"]):
                await self._do(task, payload, call)
        except Exception as error:
            return self._failed(error)
        finally:
            if timer is not None:
                timer.cancel()
        return await self._end(task)

    async def _payload(self) -> Any:
        payload = self._leased.get("payload")
        if self._exchange is None:
            return payload
        is_task = self._leased.get("workflow_id") is not None
        try:
            return await artifacts.whole(self._exchange.cluster, self._project, payload, is_in_workflow=is_task)
        except BravoError as error:
            if error.code in OUTAGE:
                raise RetryLater("1s") from error
            raise

    def _call_of(self, task: Task[Any, Any, Any], payload: Any) -> Call:
        """A run that may begin anew under this lease gets a copy, since its code may change its arguments."""
        if self._exchange is not None and (self._exchange.replays is not None or self._leased.get("journal")):
            payload = copied(payload)
        return Call(task._function, *task._types.made(*unpacked(payload, self._leased.get("payload_base64"))))

    async def _do(self, task: Task[Any, Any, Any], payload: Any, call: Call) -> None:
        """Calls the function to its end; again and again where a test wants a run to begin anew."""
        while True:
            self._call = call
            if self._exchange is None:
                self._work = asyncio.ensure_future(self._call.result())
            else:
                journal = self._run.journal if self._run else Journal(self._leased, self._exchange, task._cleans_up)
                self._run = Execution(task.name, journal, self._exchange, self.stop, task._cleans_up)
                self._work = asyncio.ensure_future(self._run.begin(self._call.result))
            await asyncio.wait([self._work])
            if self._run is None or not self._run.is_repeated or self._why not in (None, CANCELLED):
                return
            # The journal has the place where the code heard of a cancel.
            self._why = None
            call = self._call_of(task, payload)

    async def _end(self, task: Task[Any, Any, Any]) -> tuple[str, str] | None:
        assert self._work is not None
        if self._run is not None and self._run.is_parked:
            return None
        if self._why == LOST:
            log.warning("job %s: its lease is lost, and its result dropped", self.id)
            return None
        if self._run is not None and self._run.problem is not None:
            return self._failed(self._run.problem)
        problem = asyncio.CancelledError() if self._work.cancelled() else self._work.exception()
        if problem is None:
            return await self._done(task, self._work.result())
        return self._failed(problem) if self._why is None else self._stopped(task)

    def when_free(self, then: Callable[[], None]) -> None:
        """Calls back when nothing runs any more: a plain function that was told to stop may go on for long."""
        if self._call is None:
            then()
        else:
            self._call.when_free(then)

    def _task(self) -> Task[Any, Any, Any]:
        """The task that the metadata names, else the one with the queue's name, else the queue's only one."""
        queue, named = self._leased["queue"], self._leased["metadata"].get("task")
        task = self._tasks.get(named or queue)
        if task is not None and task.queue == queue:
            return task
        of_queue = [task for task in self._tasks.values() if task.queue == queue]
        if named is None and len(of_queue) == 1:
            return of_queue[0]
        raise LookupError(f"this worker has no task {named or queue!r} in queue {queue!r}")

    async def _done(self, task: Task[Any, Any, Any], result: object) -> tuple[str, str]:
        try:
            text = task._types.written(result)
            if self._exchange is not None:
                # In a workflow too it is one artifact: earlier libraries that read it look for no names within.
                text = await artifacts.kept(self._exchange.cluster, self._project, f"runs/{self.id}/result", text)
            return "acks", f'{self._lease()},"result":{text}}}'
        except (TypeError, ValueError) as error:
            # Another attempt would return the same.
            return self._failed(Fail(str(error)))
        except Exception as error:
            return self._failed(error)

    def _stopped(self, task: Task[Any, Any, Any]) -> tuple[str, str]:
        if self._why == STOPPED:
            return self.given_back()
        if self._why == LATE:
            return self._failed(TimeoutError(f"{task.name} took longer than {task._timeout_s:g} s"))
        return self._nack(error="cancelled")

    def given_back(self, pause_ms: int | None = None) -> tuple[str, str]:
        """How a lease ends without a failure or an attempt."""
        return self._nack(release=True, **({} if pause_ms is None else {"retry_in_ms": pause_ms}))

    def _failed(self, error: BaseException) -> tuple[str, str]:
        if isinstance(error, RetryLater):
            return self.given_back(error._pause_ms)
        if isinstance(error, Fail):
            log.warning("job %s failed for good: %s", self.id, text(error))
            return self._nack(error=text(error), dead=True)
        log.warning("job %s failed", self.id, exc_info=error)
        return self._nack(error=f"{type(error).__name__}: {text(error)}")

    def _nack(self, **fields: object) -> tuple[str, str]:
        # What no UTF-8 has is escaped here, and an error's text may have it.
        if isinstance(error := fields.get("error"), str):
            fields["error"] = error[:4096]
        return "nacks", f"{self._lease()},{json.dumps(fields)[1:]}"

    def _lease(self) -> str:
        return f'{{"id":{json.dumps(self.id)},"lease_token":{self.token}'

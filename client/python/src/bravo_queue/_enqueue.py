"""How calls of a task become runs: jobs of their own, or children of the run that makes the call."""

from __future__ import annotations

import asyncio
import json
import uuid
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from . import _artifacts as artifacts
from ._errors import BravoError
from ._payload import encoded
from ._run import Run
from ._runs.home import at_home
from ._runs.outside import as_step, idempotency_key
from ._runs.scope import Scope, digest, present
from ._tracing import traced

if TYPE_CHECKING:
    from ._task import Task

R = TypeVar("R")
Arguments = tuple[Sequence[Any], Mapping[str, Any]]


async def enqueue(task: Task[Any, Any, R], calls: Sequence[Arguments]) -> list[Run[R]]:
    """Runs that go on whatever becomes of the caller."""
    scope = present()
    payloads = [task._payload(*call) for call in calls]
    if scope is None:
        ids = await _enqueue(task, payloads, f"arguments/{uuid.uuid4()}")
    elif task._is_shared:
        ids = await _enqueue_once(scope, task, payloads)
    else:
        keys = [task._next_key(scope, *call) for call in calls]
        started = [_start(scope, task, key, payload, True) for key, payload in zip(keys, payloads, strict=True)]
        parent = scope.run.journal.id
        return [
            Run(task._app, id, task._types, parent=(parent, key))
            for key, id in zip(keys, await asyncio.gather(*started), strict=True)
        ]
    return [Run(task._app, id, task._types) for id in ids]


async def _enqueue(task: Task[Any, Any, Any], payloads: list[str], folder: str, key: str | None = None) -> list[str]:
    """The ids of new jobs. Arguments that are too large for a job are in the folder."""
    cluster, scope = task._app._cluster(), present()
    project = task._app._project or (None if scope is None else scope.run.journal.project)
    fields = task._fields if project is None else task._fields | {"project_id": project}
    start = encoded(traced(fields, is_repeated=key is not None), "a job's options")[:-1]
    jobs = []
    for place, payload in enumerate(payloads):
        payload = await artifacts.kept(cluster, project or "default", f"{folder}/{place}", payload)
        jobs.append(f'{start},"payload":{payload}}}')
    body = ",".join(jobs)
    answer = await cluster.call("POST", "/api/v1/jobs", f'{{"jobs":[{body}]}}', key=key)
    return [job["id"] for job in answer["jobs"]]


async def _enqueue_once(scope: Scope, task: Task[Any, Any, Any], payloads: list[str]) -> list[str]:
    """The same as a step. Its idempotency key covers a worker that dies before the step is in the journal."""
    about = json.dumps([task._fields.get("unique_key"), task._fields.get("order_key"), payloads])
    key, journal = scope.key(task._key or f"{task.name}.start:{digest(about)}"), scope.run.journal

    async def start() -> list[str]:
        # A run key does that by itself, but a unique key only until its job ends.
        once = None if "unique_while_kept" in task._fields else await idempotency_key(scope, key)
        try:
            return await _enqueue(task, payloads, journal.path(key), once)
        except BravoError as error:
            if error.code != "idempotency_key_reuse" or "unique_key" not in task._fields:
                raise
        # This attempt has other options, such as a computed delay, so only the unique key can find the job.
        return await _enqueue(task, payloads, journal.path(key))

    ids: list[str] = await as_step(scope, key, f"the start of {task.name}", start)
    return ids


async def run_child(scope: Scope, task: Task[Any, Any, Any], args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
    """The result of a run that ends with its caller's."""
    run, key, payload = scope.run, task._next_key(scope, args, kwargs), task._payload(args, kwargs)
    label = "" if run.exchange.replays is None else f"{task._shown(args, kwargs)} on a worker"
    if key not in run.journal.entries:
        await _start(scope, task, key, payload, False)
    return task._types.read(await at_home(run, lambda owner: run.children.result(key, label, owner)))


async def _start(scope: Scope, task: Task[Any, Any, Any], key: str, payload: str, is_detached: bool) -> str:
    children, options = scope.run.children, encoded(task._fields, "options")
    return await at_home(scope.run, lambda owner: children.start(key, options, payload, is_detached, owner))

"""Workflows of the cluster, started by a program or as children of a run."""

from __future__ import annotations

import asyncio
import copy
import json
import uuid
from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from . import _artifacts as artifacts
from ._errors import BravoError, RunFailed
from ._payload import text_of
from ._runs.home import at_home
from ._runs.outside import awaited, outside, signal_once
from ._runs.scope import Scope, digest, present
from ._tracing import started

if TYPE_CHECKING:
    from ._app import App

_PATH = "/api/v1/workflows"
_INPUT = "a workflow's input"


class Workflow:
    """Made by `App.workflow`. Its result has the result of each task by the task's id."""

    def __init__(self, app: App, name: str, tasks: Sequence[Mapping[str, Any]] | None) -> None:
        self._app = app
        self._key: str | None = None
        self._fields: dict[str, Any] = {"name": name}
        self._fields |= {"template": name} if tasks is None else {"tasks": [dict(task) for task in tasks]}
        self.name = name

    async def run(self, input: Any = None) -> dict[str, Any]:
        """Starts the workflow, and waits for its result. RunFailed if there is none.

        Where the caller is a run, the workflow is cancelled with it, and no worker is held for the wait.
        """
        scope = present()
        if scope is None:
            return await (await self.start(input)).result()
        key = self._next_key(scope, input)
        if key not in scope.run.journal.entries:
            await self._start_child(scope, key, input, False)
        return await _child_result(scope, key)

    async def start(self, input: Any = None) -> WorkflowRun:
        """Starts the workflow. It goes on whatever becomes of the caller."""
        scope = present()
        if scope is not None:
            key = self._next_key(scope, input)
            id = await self._start_child(scope, key, input, True)
            return WorkflowRun(self._app, id, parent=(scope.run.journal.id, key))
        project = self._app._project
        plain = self._fields if project is None else self._fields | {"project_id": project}
        text, path = text_of(input, _INPUT), f"arguments/{uuid.uuid4()}"

        async def send(fields: Mapping[str, Any]) -> Any:
            body = await self._body(fields, text, project or "default", path)
            return await self._app._cluster().call("POST", _PATH, body)

        answer = await started(send, plain)
        return WorkflowRun(self._app, answer["id"])

    def options(self, *, key: str | None = None, metadata: Mapping[str, Any] | None = None) -> Workflow:
        """The same workflow with other options.

        `key` stands in the journal of a run, in place of its name and a digest of the input. `metadata` is a JSON
        object that is kept with the workflow; filters find it by the member `attributes`.
        """
        workflow = copy.copy(self)
        if key is not None:
            workflow._key = key
        if metadata is not None:
            workflow._fields = self._fields | {"metadata": dict(metadata)}
        return workflow

    async def _body(self, fields: Mapping[str, Any], input: str, project: str, folder: str) -> str:
        start = text_of(fields, "a workflow")
        if input == "null":
            return start
        return f'{start[:-1]},"input":{await artifacts.kept_members(self._app._cluster(), project, folder, input)}}}'

    def _next_key(self, scope: Scope, input: Any) -> str:
        if self._key is not None:
            return scope.key(self._key)
        canonical = json.dumps(json.loads(text_of(input, _INPUT)), sort_keys=True)
        return scope.key(f"workflow:{self.name}:{digest(canonical)}")

    async def _start_child(self, scope: Scope, key: str, input: Any, is_detached: bool) -> str:
        children, body = scope.run.children, partial(self._body, self._fields, text_of(input, _INPUT))
        return await at_home(scope.run, lambda owner: children.start_workflow(key, body, is_detached, owner))


class WorkflowRun:
    """A handle to a workflow that was started. `id` names it for every client of the cluster."""

    def __init__(self, app: App, id: str, *, parent: tuple[str, str] | None = None) -> None:
        self._app = app
        self._parent = parent
        self._path = f"{_PATH}/{quote(id, safe='')}"
        self.id = id

    def __repr__(self) -> str:
        return f"WorkflowRun({self.id!r})"

    async def result(self) -> dict[str, Any]:
        """Waits for the end: the result of each task by its id. RunFailed if it `failed` or was `cancelled`."""
        scope = present()
        if scope is not None and self._parent is not None and self._parent[0] == scope.run.journal.id:
            return await _child_result(scope, self._parent[1])
        if scope is None:
            end = await self._app._awaited(self._path, self._end)
        else:
            end = await awaited(scope, self.id, self._look)
        if end["status"] != "succeeded":
            raise RunFailed(end["status"], end["error"] or f"workflow {self.id} is {end['status']}")
        results: dict[str, Any] = end["results"]
        return results

    async def signal(self, name: str, value: Any = None) -> None:
        """Sends a value to the task that waits for this signal, or for the approval with this id."""
        path, body = f"{self._path}/signals/{quote(name, safe='')}", text_of(value, "a signal")

        async def send(key: str | None) -> Any:
            cluster, kept = self._app._cluster(), body
            if artifacts.is_large(body):
                project = (await cluster.call("GET", self._path))["project_id"]
                kept = await artifacts.kept_members(cluster, project, f"arguments/{uuid.uuid4()}", body)
            return await cluster.call("POST", path, kept, key=key)

        await signal_once(f"{self.id}/{name} {body}", send)

    async def cancel(self) -> None:
        """Stops the workflow. One that is over stays as it is."""
        try:
            await outside("cancel", self.id, lambda: self._app._cluster().call("POST", f"{self._path}/cancel"))
        except BravoError as error:
            if error.code != "conflict":
                raise

    async def _look(self) -> dict[str, Any] | None:
        return await self._end(await self._app._cluster().call("GET", self._path))

    async def _end(self, workflow: Mapping[str, Any]) -> dict[str, Any] | None:
        """What is kept of a workflow, if it is over."""
        if workflow["status"] in ("failed", "cancelled"):
            return {"status": workflow["status"], "error": workflow.get("error")}
        if workflow["status"] != "succeeded":
            return None
        tasks = workflow["tasks"]
        results = await asyncio.gather(*(self._result_of(task, workflow["project_id"]) for task in tasks))
        return {"status": "succeeded", "results": dict(zip((task["id"] for task in tasks), results, strict=True))}

    async def _result_of(self, task: Mapping[str, Any], project: str) -> Any:
        cluster = self._app._cluster()
        if task.get("result_left_out"):
            task = await cluster.call("GET", f"{self._path}/tasks/{quote(task['id'], safe='')}")
        if task.get("result_left_out"):
            raise RunFailed("payload_too_large", f"the result of task {task['id']} can only be read item by item")
        return await artifacts.whole_json(cluster, project, task.get("result"))


async def _child_result(scope: Scope, key: str) -> dict[str, Any]:
    return await at_home(scope.run, lambda owner: scope.run.children.results(key, owner))

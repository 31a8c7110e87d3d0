"""Runs that a run starts, on whatever worker takes them."""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from .. import _artifacts as artifacts
from .._errors import BravoError
from .batch import Batch
from .caught import Owner
from .journal import Entry
from .scope import digest

if TYPE_CHECKING:
    from .execution import Execution

_STARTED = "~children:"

Body = Callable[[str, str], Awaitable[str]]
"""Gives the JSON that starts a workflow, and keeps what is large of it in this project and folder."""


class Children:
    """Those of one run, by the keys of the calls that started them."""

    def __init__(self, run: Execution) -> None:
        self._run = run
        self._batch = Batch(self._call)
        self._ids: dict[str, str] = {}
        for key, entry in run.journal.entries.items():
            if key.startswith(_STARTED):
                self._ids.update(entry["value"])

    async def start(self, key: str, options: str, payload: str, is_detached: bool, owner: Owner) -> str:
        """The id of the child, which is the same one in a replay. `options` are what an enqueue takes beside it."""
        if key not in self._ids:
            await self._run.begin_new(key, owner)
            journal = self._run.journal
            path = journal.path(f"{key}/~arguments")
            cluster = self._run.exchange.cluster
            kept = await self._run.insist(lambda: artifacts.kept(cluster, journal.project, path, payload))
            job = f'{options[:-1]},"payload":{kept}}}'
            detached = ',"detached":true' if is_detached else ""
            try:
                answer = self._batch.send(f'{{"key":{json.dumps(key)}{detached},"job":{job}}}')
                self._ids[key] = (await self._run.calling(answer))["id"]
            except BravoError as error:
                if error.code in ("lease_lost", "not_found"):
                    self._run.hear({"ok": False, "code": error.code})
                raise
        return self._ids[key]

    async def start_workflow(self, key: str, body: Body, is_detached: bool, owner: Owner) -> str:
        """The id of a workflow that is a child."""
        if key not in self._ids:
            await self._run.begin_new(key, owner)
            journal = self._run.journal
            workflow = await self._run.insist(lambda: body(journal.project, journal.path(f"{key}/~arguments")))
            head = json.dumps({"lease_token": journal.token, "key": key, "detached": is_detached})[:-1]
            path = f"/api/v1/jobs/{quote(journal.id, safe='')}/workflows"
            try:
                answer = await self._run.calling(self._run.exchange.insist(path, f'{head},"workflow":{workflow}}}'))
            except BravoError as error:
                # What is not found here is a template, as a rule, and that is for the code to hear.
                if error.code == "lease_lost":
                    self._run.hear({"ok": False, "code": error.code})
                raise
            self._ids[key] = answer["id"]
            self._note({key: answer["id"]})
        return self._ids[key]

    def forget(self) -> bool:
        """Forgets those that an earlier execution started. False if there are none."""
        started = [key for key in self._run.journal.entries if key.startswith(_STARTED)]
        for key in started:
            del self._run.journal.entries[key]
        return bool(started)

    async def result(self, key: str, label: str, owner: Owner) -> Any:
        """What the child returned, or its failure."""
        run = self._run
        result = await run.outcome(await self.end(key, label, owner))
        with run.order.loading():
            return await run.insist(lambda: artifacts.whole(run.exchange.cluster, run.journal.project, result))

    async def results(self, key: str, owner: Owner) -> dict[str, Any]:
        """What the tasks of a workflow returned, or its failure."""
        run, cluster = self._run, self._run.exchange.cluster
        results = await run.outcome(await self.end(key, key, owner))
        with run.order.loading():
            whole = partial(artifacts.whole_json, cluster, run.journal.project)
            return {id: await run.insist(partial(whole, one)) for id, one in results.items()}

    async def end(self, key: str, label: str, owner: Owner) -> Entry:
        """The entry that the child leaves."""
        return await self._run.wait(key, label, {"child": True}, None, owner)

    async def _call(self, items: list[str]) -> list[Any]:
        journal = self._run.journal
        answer = await self._run.exchange.of_run(journal.id, journal.token, "children", "jobs", items)
        jobs: list[Any] = answer["jobs"]
        self._note({job["key"]: job["id"] for job in jobs})
        return jobs

    def _note(self, ids: dict[str, str]) -> None:
        """A replay need not send them all again. The first key is digested, since it may be as long as a key can be."""
        journal = self._run.journal
        journal.note_value(f"{_STARTED}{journal.token}:{digest(next(iter(ids)))}", json.dumps(ids))

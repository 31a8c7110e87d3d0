"""What steps tell those who watch, while they work."""

from __future__ import annotations

import asyncio
import json
import logging
from typing import TYPE_CHECKING, Any

from .._errors import BravoError
from .._payload import encoded
from .batch import Batch

if TYPE_CHECKING:
    from .execution import Execution
    from .scope import Scope

log = logging.getLogger("bravo_queue")
# Beyond this the code waits for the cluster.
_UNSENT_MAX = 1000


class Emitted:
    """Events of one run on their way. They may be lost; the journal has what counts."""

    def __init__(self, run: Execution) -> None:
        self._run = run
        self._batch = Batch(self._call)
        self._last: asyncio.Future[Any] | None = None
        self._unsent = 0
        self._told: set[str] = set()
        """Steps whose last attempts emitted something."""

    def begin(self, scope: Scope) -> None:
        """An attempt of a step begins. What the one before it emitted does not count, even if this one is silent."""
        if scope.step in self._told:
            self._told.remove(scope.step)
            self._reset(scope)

    async def emit(self, scope: Scope, data: object) -> None:
        """Sends it soon. Each attempt begins with a word that what came before it does not count."""
        self._run.check()
        text = encoded(data, "what is emitted")
        if not scope.has_emitted:
            self._reset(scope)
        self._told.add(scope.step)
        self._send(scope, f'"data":{text}')
        if self._unsent > _UNSENT_MAX:
            await self.sent()

    async def sent(self) -> None:
        """Returns when all is sent."""
        if self._last is not None:
            await asyncio.wait([self._last])

    def _reset(self, scope: Scope) -> None:
        scope.has_emitted = True
        self._send(scope, '"reset":true')

    def _send(self, scope: Scope, what: str) -> None:
        self._last = self._batch.send(f'{{"step":{json.dumps(scope.step or self._run.name)},{what}}}')
        self._unsent += 1

    async def _call(self, events: list[str]) -> list[None]:
        journal = self._run.journal
        self._unsent -= len(events)
        try:
            await self._run.exchange.of_run(journal.id, journal.token, "stream", "events", events)
        except BravoError as error:
            log.info("run %s: %d events are lost: %s", journal.id, len(events), error)
        return [None] * len(events)

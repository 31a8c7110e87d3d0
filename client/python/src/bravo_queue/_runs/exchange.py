"""What the runs of a worker share: their way to the cluster, and how long they are kept while they wait."""

from __future__ import annotations

import asyncio
import functools
import logging
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from .._client import PASSING
from .._cluster import Cluster
from .._errors import BravoError
from .batch import Batch

if TYPE_CHECKING:
    from .replays import Replays

log = logging.getLogger("bravo_queue")

# The runs of one call go on while the next one is under way.
_CALLS = 2
_PAUSE_S = 0.2


@dataclass
class Exchange:
    """One worker's."""

    cluster: Cluster
    lease_ms: int
    hold_s: float = 1.0
    """A run that sleeps for less than this stays where it is."""
    patience_s: float = 30.0
    """How long a run that waits for the cluster is kept for something that its code awaits outside of any step."""
    clock: Callable[[], float] = time.monotonic
    """By which the ends of waits are told, in seconds."""
    replays: Replays | None = None
    """For tests: with it, runs begin anew after every step."""
    look_s: float = 3.0
    """How often a run that computes beside a wait asks whether something came."""
    _journals: Batch = field(init=False)
    _parks: Batch = field(init=False)

    def __post_init__(self) -> None:
        self._journals = Batch(functools.partial(self._call, "journal", "journals"), _CALLS)
        self._parks = Batch(functools.partial(self._call, "park", "parks"), _CALLS)

    async def write(self, item: str) -> Any:
        """The answer to entries for one run's journal."""
        return await _settled(self._journals, item)

    async def park(self, item: str) -> Any:
        """The answer to the waits of one run."""
        return await _settled(self._parks, item)

    async def insist(self, path: str, body: str) -> Any:
        """The answer to a call that does nothing twice. What may pass is tried again until the caller gives up."""
        while True:
            try:
                return await self.cluster.call("POST", path, body)
            except BravoError as error:
                if error.code not in PASSING:
                    raise
                log.warning("a run waits for the cluster: %s", error)
            await asyncio.sleep(_PAUSE_S)

    async def _call(self, name: str, of: str, items: list[str]) -> list[Any]:
        answer = await self.cluster.call("POST", f"/api/v1/jobs/{name}", f'{{"{of}":[{",".join(items)}]}}')
        results: list[Any] = answer["results"]
        return results

    async def of_run(self, id: str, token: int, name: str, of: str, items: list[str]) -> Any:
        """The answer to a call that concerns one run."""
        body = f'{{"lease_token":{token},"{of}":[{",".join(items)}]}}'
        return await self.cluster.call("POST", f"/api/v1/jobs/{quote(id, safe='')}/{name}", body)


async def _settled(batch: Batch, item: str) -> Any:
    """Sends an item again while its partition has no leader: that is no failure of its run."""
    while True:
        answer = await batch.send(item)
        if answer["ok"] or answer["code"] not in PASSING:
            return answer
        await asyncio.sleep(_PAUSE_S)

"""How leases end, on the way to the cluster: with the next lease call, or by themselves if there is none."""

import asyncio
import contextlib
import json
import logging
from collections.abc import Callable
from typing import Any

from ._client import PASSING, is_final
from ._cluster import Cluster
from ._errors import BravoError
from ._job import Job

log = logging.getLogger("bravo_queue")

_ITEMS_MAX = 1000
_BYTES_MAX = 4 << 20
# The next lease call takes acks along. A busy worker makes one soon, an idle one at once or not at all.
_LINGER_S, _LINGER_TURNS = 0.002, 2
_PAUSE_S = 0.5

End = tuple[Job, str]
"""A job, and the JSON of the item that ends its lease."""


class Outbox:
    """Ends that the cluster has not confirmed; `confirmed` hears when it has."""

    def __init__(self, client: Cluster, confirmed: Callable[[Job], None], is_busy: Callable[[], bool]) -> None:
        self._client = client
        self._confirm, self._is_busy = confirmed, is_busy
        self._open: set[Job] = set()
        self._all_confirmed = asyncio.Event()
        self._all_confirmed.set()
        self._waiting: dict[str, list[End]] = {"acks": [], "nacks": []}
        self._filled = asyncio.Event()
        self.sender = asyncio.create_task(self._send())

    def add(self, kind: str, job: Job, item: str) -> None:
        """Ends a lease soon."""
        self._open.add(job)
        self._all_confirmed.clear()
        self._waiting[kind].append((job, item))
        self._filled.set()

    def take(self, kind: str = "acks") -> list[End]:
        """As many as fit in a call."""
        waiting, size, count = self._waiting[kind], 0, 0
        while count < min(len(waiting), _ITEMS_MAX) and (count == 0 or size + len(waiting[count][1]) * 2 < _BYTES_MAX):
            size += len(waiting[count][1]) * 2
            count += 1
        taken = waiting[:count]
        del waiting[:count]
        return taken

    def back(self, kind: str, ends: list[End]) -> None:
        """Takes back what may not have arrived."""
        self._waiting[kind][:0] = ends
        self._filled.set()

    def answered(self, kind: str, ends: list[End], results: list[dict[str, Any]]) -> bool:
        """Hears what became of them. False if some have to be sent again."""
        again = []
        for end, result in zip(ends, results, strict=True):
            if result["ok"]:
                self._confirmed(end[0])
            elif result["code"] in PASSING:
                again.append(end)
            else:
                # Also the answer to an end that is sent twice, since the first answer was lost.
                log.info("job %s: its end was not taken: %s", end[0].id, result["code"])
                self._confirmed(end[0])
        if again:
            self.back(kind, again)
        return not again

    async def close(self, patience_s: float) -> None:
        """Sends what is left, for as long as this."""
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self._all_confirmed.wait(), patience_s)
        self.sender.cancel()
        await asyncio.wait([self.sender])

    def _confirmed(self, job: Job) -> None:
        self._open.discard(job)
        if not self._open:
            self._all_confirmed.set()
        self._confirm(job)

    async def _send(self) -> None:
        while True:
            await self._filled.wait()
            for _ in range(_LINGER_TURNS):
                await asyncio.sleep(0)
            if self._is_busy():
                await asyncio.sleep(_LINGER_S)
            self._filled.clear()
            for kind in self._waiting:
                while ends := self.take(kind):
                    if not await self._sent(kind, ends):
                        await asyncio.sleep(_PAUSE_S)

    async def _sent(self, kind: str, ends: list[End]) -> bool:
        """Whether all have arrived, or never will."""
        body = f'{{"{kind}":[{",".join(item for _, item in ends)}]}}'
        try:
            answer = await self._client.call("POST", f"/api/v1/jobs/{kind[:-1]}", body)
            return self.answered(kind, ends, answer["results"])
        except BravoError as error:
            if error.code in PASSING:
                log.warning("%d jobs are not ended yet: %s", len(ends), error)
                self.back(kind, ends)
                return False
            if len(ends) > 1:
                # One that cannot be taken holds up no others.
                return all([await self._sent(kind, [end]) for end in ends])
            self._refused(kind, *ends[0], error)
            return True

    def _refused(self, kind: str, job: Job, item: str, error: BravoError) -> None:
        log.error("job %s: its end was refused: %s", job.id, error)
        if kind == "acks":
            lease = {"id": job.id, "lease_token": job.token}
            nack = {"dead": is_final(error), "error": f"the result was refused: {error}"}
            self.add("nacks", job, json.dumps(lease | nack))
        else:
            self._confirmed(job)

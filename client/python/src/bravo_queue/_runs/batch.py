"""Calls that many runs of a worker share."""

import asyncio
import contextvars
import logging
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, TypeVar

from .._client import PASSING
from .._errors import BravoError

log = logging.getLogger("bravo_queue")
T = TypeVar("T")

_ITEMS_MAX = 1000
_BYTES_MAX = 4 << 20
_PAUSE_S = 0.5
# What an answer sets free comes back within a few turns of the event loop.
_TURNS = 4


def apart(work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """A task that belongs to no run, whoever starts it."""
    return contextvars.Context().run(asyncio.ensure_future, work)


class Batch:
    """Sends what comes together in one call. While so many `calls` are under way, the next items gather.

    `call` takes their JSON and gives an answer for each, in order. Calls under way may overtake each other.
    """

    def __init__(self, call: Callable[[list[str]], Awaitable[list[Any]]], calls: int = 1) -> None:
        self._call = call
        self._waiting: list[tuple[str, asyncio.Future[Any]]] = []
        self._free = calls
        self._is_gathering = False
        self._was_alone = False
        """The last call had one item, so the next one probably has nobody to wait for."""

    def send(self, item: str) -> asyncio.Future[Any]:
        """Its answer. What may pass is tried again until the caller gives up."""
        future = asyncio.get_running_loop().create_future()
        self._waiting.append((item, future))
        if self._free and not self._is_gathering:
            self._free -= 1
            self._is_gathering = True
            apart(self._send())
        return future

    async def _send(self) -> None:
        try:
            while self._waiting:
                for _ in range(0 if self._was_alone else _TURNS):
                    await asyncio.sleep(0)
                taken, self._is_gathering = self._taken(), False
                self._was_alone = len(taken) == 1
                await self._sent(taken)
        finally:
            self._free += 1

    def _taken(self) -> list[tuple[str, asyncio.Future[Any]]]:
        taken: list[tuple[str, asyncio.Future[Any]]] = []
        size = 0
        while self._waiting and len(taken) < _ITEMS_MAX and (not taken or size + len(self._waiting[0][0]) < _BYTES_MAX):
            item = self._waiting.pop(0)
            size += len(item[0])
            taken.append(item)
        return taken

    async def _sent(self, items: list[tuple[str, asyncio.Future[Any]]]) -> None:
        # Nobody waits any more for what is cancelled.
        while items := [item for item in items if not item[1].done()]:
            try:
                answers = await self._call([item for item, _ in items])
                for (_, future), answer in zip(items, answers, strict=True):
                    if not future.done():
                        future.set_result(answer)
            except BravoError as error:
                if error.code in PASSING:
                    log.warning("runs wait for the cluster: %s", error)
                    await asyncio.sleep(_PAUSE_S)
                elif len(items) == 1:
                    if not items[0][1].done():
                        items[0][1].set_exception(error)
                else:
                    # One that cannot be taken holds up no others.
                    for item in items:
                        await self._sent([item])
            except Exception as error:
                for _, future in items:
                    if not future.done():
                        future.set_exception(error)

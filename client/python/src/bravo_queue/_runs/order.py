"""Gives entries to the tasks of a run in the order of the journal, so that a race ends in a replay as it first did."""

from __future__ import annotations

import asyncio
import heapq
import itertools
import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from .batch import apart

NEW = math.inf
"""The place of what the journal does not have yet: it begins when the code has got all that was there."""

# Turns of the event loop in which tasks ask for their entries, and in which the winner of a race reaches who waits.
_ASK_TURNS, _RACE_TURNS = 3, 8


class Order:
    """Tasks that wait for their turn. `may_race` says whether code can tell who ends first; `done` hears of a lull."""

    def __init__(self, may_race: Callable[[], bool], done: Callable[[], None]) -> None:
        self._may_race, self._done = may_race, done
        self._due: list[tuple[float, int, asyncio.Future[None]]] = []
        self._arrivals = itertools.count()
        self._loading: set[asyncio.Future[None]] = set()
        self.is_busy = False

    async def turn(self, number: float) -> None:
        """Returns when the entry with this number is next."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        heapq.heappush(self._due, (number, next(self._arrivals), future))
        if not self.is_busy:
            self.is_busy = True
            self._giver = apart(self._give())
        await future

    @contextmanager
    def loading(self) -> Iterator[None]:
        """Meanwhile a task fetches the value of its entry, and later entries do not overtake it."""
        loaded: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._loading.add(loaded)
        try:
            yield
        finally:
            self._loading.discard(loaded)
            loaded.set_result(None)

    async def _give(self) -> None:
        try:
            while self._due:
                await turns(_ASK_TURNS)
                is_new = self._due[0][0] == NEW
                if is_new or not self._may_race():
                    while self._due and (self._due[0][0] == NEW) == is_new:
                        self._give_next()
                    continue
                self._give_next()
                await turns(1)
                while self._loading:
                    await asyncio.wait(self._loading)
                await turns(_RACE_TURNS)
        finally:
            self.is_busy = False
            self._done()

    def _give_next(self) -> None:
        future = heapq.heappop(self._due)[2]
        if not future.done():
            future.set_result(None)


async def turns(count: int) -> None:
    """Lets the event loop go round so often."""
    for _ in range(count):
        await asyncio.sleep(0)

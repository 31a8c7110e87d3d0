"""Which node gets the next call."""

import math
import random
import time
from collections.abc import Callable, Sequence
from urllib.parse import urlsplit

# So many answers in a row name one leader before calls go there. If they take longer, a move is not worth it.
_IN_A_ROW = 32
_WITHIN_S = 5.0
# After a move, no leader is followed for so long: it may be the node that has just failed.
_STAY_S = 30.0


class Nodes:
    """Stays at one server until it fails, or passes all jobs on to another one of the list."""

    def __init__(self, servers: Sequence[str], now: Callable[[], float] = time.monotonic) -> None:
        # Programs spread over the nodes.
        self.at = random.randrange(len(servers))
        self.is_following = False
        self._now = now
        self._addresses = [urlsplit(server).netloc.lower() for server in servers]
        self._leader, self._count, self._since = "", 0, -math.inf
        self._moved = -math.inf

    def leave(self, at: int) -> None:
        """Calls that fail together move on by one node only."""
        if at == self.at:
            self._move((at + 1) % len(self._addresses), is_following=False)

    def note(self, leader: str) -> None:
        """Takes the `X-Leader` of an enqueue or lease call, empty if it had none."""
        now, leader = self._now(), leader.lower()
        if leader != self._leader or now - self._since > _WITHIN_S:
            self._leader, self._count, self._since = leader, 0, now
        self._count += 1
        # The API key is for the servers that it was given for.
        if self._count >= _IN_A_ROW and now - self._moved >= _STAY_S and leader in self._addresses:
            self._move(self._addresses.index(leader), is_following=True)

    def _move(self, to: int, is_following: bool) -> None:
        self.at, self.is_following, self._moved = to, is_following, self._now()

"""A cancel of a run. Its code hears of that at the same place in each replay."""

import asyncio
import itertools
from collections.abc import Callable, Mapping

from .journal import PAUSED, Entry

KEY = "~cancelled"
"""The journal's entry that says so: what stands before it was done before the cancel."""

# A replay is a matter of milliseconds. Code that still does nothing new after this time does something long.
_REPLAY_S = 1.0


class Cancel:
    """Whether somebody wants a run cancelled, and whether the code has heard: `tell` is called once.

    Code that is begun anew goes through what it did before. It hears of a cancel when it is through with that.
    """

    def __init__(self, entries: Mapping[str, Entry], tell: Callable[[], None]) -> None:
        self.is_known = False
        self._tell = tell
        self._is_wanted = KEY in entries
        self._is_replay = bool(entries)
        self._before: set[str] = set()
        for key in itertools.takewhile(lambda key: key != KEY, entries):
            if not key.endswith(PAUSED):
                # The steps that it was done in had begun.
                self._before.update(itertools.accumulate(key.split("/"), "{}/{}".format))
        if self._is_wanted:
            # The cancel interrupted these, so the code has to hear of it there, and not get `Unknown`.
            self._before -= {key for key, entry in entries.items() if "began" in entry}

    def wanted(self) -> None:
        """Somebody cancelled the run."""
        self._is_wanted = True
        if self._is_replay:
            asyncio.get_running_loop().call_later(_REPLAY_S, self._end_replay)
        else:
            self._end_replay()

    def is_new(self, key: str) -> bool:
        """Whether the code comes to something that it did not do before, or not before the cancel."""
        if not self._is_replay or key in self._before:
            return False
        self._end_replay()
        return True

    def _end_replay(self) -> None:
        self._is_replay = False
        if self._is_wanted and not self.is_known:
            self.is_known = True
            self._tell()

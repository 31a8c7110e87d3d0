"""Which run a call belongs to, and which step of it."""

from __future__ import annotations

import hashlib
from contextvars import ContextVar
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .execution import Execution

SCOPE: ContextVar[Scope | None] = ContextVar("bravo_run", default=None)
"""The run that the present code belongs to. Tasks and threads that it starts inherit it."""

_KEY_BYTES_MAX = 500


class Scope:
    """The code of a run, or of one attempt of a step in it.

    It names what the code does with the cluster. Keys do not depend on the order of different calls, so that a changed
    program finds what it has done.
    """

    def __init__(self, run: Execution, step: str = "") -> None:
        self.run = run
        self.step = step
        self.outer = SCOPE.get() if step else None
        self.waits = 0
        """The open waits of this code, and of the steps in it."""
        self.has_emitted = False
        self.tasks: set[object] = set()
        """Tasks that this code started, which may outlive it."""
        self._counts: dict[str, int] = {}

    def count_wait(self, change: int) -> None:
        """A wait of this code begins or ends."""
        scope: Scope | None = self
        while scope is not None:
            scope.waits += change
            scope = scope.outer

    def key(self, name: str) -> str:
        """The key of the next call that has this name."""
        count = self._counts[name] = self._counts.get(name, 0) + 1
        key = f"{self.step}/{name}" if self.step else name
        if count > 1:
            key += f"#{count}"
        return fitted(key)


def fitted(key: str, suffix: str = "") -> str:
    """The key with the suffix. If the journal would not take that, a digest stands for most of the key."""
    if len((key + suffix).encode("utf-8", "surrogatepass")) <= _KEY_BYTES_MAX:
        return key + suffix
    return f"{key[:40]}…{hashlib.sha256(key.encode('utf-8', 'surrogatepass')).hexdigest()}{suffix}"


def present() -> Scope | None:
    """Whose steps and waits a call makes now. None outside of runs, and in what goes on after one."""
    scope = SCOPE.get()
    return None if scope is None or (scope.run.is_ended and not scope.run.is_dropped) else scope


def digest(text: str) -> str:
    """What stands for arguments in a key."""
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:16]

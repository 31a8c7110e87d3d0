"""SIGTERM and SIGINT end a worker's life in order, and a second one ends it at once."""

import asyncio
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

# A program has one handler for a signal, and may have several workers.
_workers: dict[asyncio.Event, asyncio.AbstractEventLoop] = {}
_before: dict[int, Any] = {}


@contextmanager
def stopped_by_signals() -> Iterator[asyncio.Event]:
    """The event that the first signal sets. Only the main thread hears of signals."""
    stopped = asyncio.Event()
    if threading.current_thread() is not threading.main_thread():
        yield stopped
        return
    _workers[stopped] = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        _before.setdefault(number, signal.signal(number, _handle) or signal.SIG_DFL)
    try:
        yield stopped
    finally:
        del _workers[stopped]
        if not _workers:
            _restore()


def _restore() -> None:
    while _before:
        signal.signal(*_before.popitem())


def _handle(_number: int, _frame: FrameType | None) -> None:
    _restore()
    for stopped, loop in _workers.items():
        if not loop.is_closed():
            loop.call_soon_threadsafe(stopped.set)

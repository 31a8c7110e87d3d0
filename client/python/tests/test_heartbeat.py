"""The heartbeat, in an event loop with virtual time."""

import asyncio
import selectors
from types import SimpleNamespace
from typing import Any

import pytest

from bravo_queue._client import Client
from bravo_queue._direct import Direct
from bravo_queue._heartbeat import Heartbeat
from bravo_queue._job import Job
from bravo_queue._runs.execution import LOST


class Skipping(selectors.SelectSelector):
    """Skips the time that an event loop would wait."""

    now_s = 0.0

    def select(self, timeout: float | None = None) -> Any:
        self.now_s += timeout or 0
        return super().select(0)


def beat_until(ended: str, silent: int, lease_s: int, monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, float]]:
    """What becomes of one lease, and when, if so many of two nodes say nothing."""
    clock, asked = Skipping(), []
    happened: list[tuple[str, float]] = []
    loop = asyncio.SelectorEventLoop(clock)
    monkeypatch.setattr(loop, "time", lambda: clock.now_s)
    monkeypatch.setattr("bravo_queue._client.time", SimpleNamespace(monotonic=loop.time))
    monkeypatch.setattr(Heartbeat, "_begin", lambda _: None)

    async def beat() -> None:
        def note(what: str) -> None:
            happened.append((what, clock.now_s))
            if what == ended:
                heartbeat._ended.set()

        async def post(node: Direct, *call: Any) -> tuple[int, bytes]:
            if node not in asked:
                asked.append(node)
            if node in asked[:silent]:
                await asyncio.wait_for(asyncio.Event().wait(), call[-1])
            note("extended")
            return 200, b'{"results": [{"ok": true}]}'

        monkeypatch.setattr(Direct, "post", post)
        monkeypatch.setattr(Job, "stop", lambda _, why: note(why))
        heartbeat = Heartbeat(lambda: Client(["http://a.invalid", "http://b.invalid"], None), lease_s)
        heartbeat.add(Job({"id": "j0-1", "lease_token": 1}, {}))
        await asyncio.wait_for(heartbeat._beat(), 10 * lease_s)

    loop.run_until_complete(beat())
    loop.close()
    return happened


@pytest.mark.parametrize("lease_s", [1, 5, 13, 30])
def test_a_silent_node_costs_no_lease(lease_s: int, monkeypatch: pytest.MonkeyPatch) -> None:
    what, at_s = beat_until("extended", 1, lease_s, monkeypatch)[0]
    assert what == "extended"
    assert at_s < lease_s * 3 / 4


@pytest.mark.parametrize("lease_s", [1, 30])
def test_a_worker_that_is_cut_off_stops_a_job_whose_lease_has_run_out(
    lease_s: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    what, at_s = beat_until(LOST, 2, lease_s, monkeypatch)[0]
    assert what == LOST
    assert lease_s <= at_s < lease_s * 1.7

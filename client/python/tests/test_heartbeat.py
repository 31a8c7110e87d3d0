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


class Skipping(selectors.SelectSelector):
    """Skips the time that an event loop would wait."""

    now_s = 0.0

    def select(self, timeout: float | None = None) -> Any:
        self.now_s += timeout or 0
        return super().select(0)


@pytest.mark.parametrize("lease_s", [1, 5, 13, 30])
def test_a_silent_node_costs_no_lease(lease_s: int, monkeypatch: pytest.MonkeyPatch) -> None:
    clock, asked, extended_s = Skipping(), [], []
    loop = asyncio.SelectorEventLoop(clock)
    monkeypatch.setattr(loop, "time", lambda: clock.now_s)
    monkeypatch.setattr("bravo_queue._client.time", SimpleNamespace(monotonic=loop.time))
    monkeypatch.setattr(Heartbeat, "_begin", lambda _: None)

    async def beat() -> None:
        async def post(node: Direct, *call: Any) -> tuple[int, bytes]:
            asked.append(node)
            if node is asked[0]:
                await asyncio.wait_for(asyncio.Event().wait(), call[-1])
            extended_s.append(clock.now_s)
            heartbeat._ended.set()
            return 200, b'{"results": [{"ok": true}]}'

        monkeypatch.setattr(Direct, "post", post)
        heartbeat = Heartbeat(lambda: Client(["http://a.invalid", "http://b.invalid"], None), lease_s)
        heartbeat.add(Job({"id": "j0-1", "lease_token": 1}, {}))
        await heartbeat._beat()

    loop.run_until_complete(beat())
    loop.close()
    assert extended_s[0] < lease_s * 3 / 4

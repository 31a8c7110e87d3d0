"""Streams of events, as they come over a connection."""

from collections.abc import AsyncIterator
from types import SimpleNamespace

import pytest

from bravo_queue import App, Run
from bravo_queue._events import Sent, sent
from played import node, refusal

pytestmark = pytest.mark.anyio
STREAM = ': hello\r\n\r\nid: 1\r\nevent: data\r\ndata: {"é":\r\ndata: 1}\r\n\r\nevent: end\r\n\r\n'.encode()


@pytest.mark.parametrize("size", [1, 7, 1000])
async def test_events_are_the_same_wherever_the_connection_cuts_them(size: int) -> None:
    async def chunks() -> AsyncIterator[bytes]:
        for start in range(0, len(STREAM), size):
            yield STREAM[start : start + size]

    assert [event async for event in sent(chunks(), "0")] == [Sent("1", "data", {"é": 1}), Sent("1", "end", None)]


async def test_a_stream_that_was_quiet_for_long_goes_on_after_a_failover(monkeypatch: pytest.MonkeyPatch) -> None:
    rest = b'id: 2\nevent: data\ndata: {"step": "a", "data": 1}\n\nevent: end\n\n'
    with node((200, b"id: 1\n\n"), (503, refusal("no_leader")), (200, rest)) as server:
        # An hour passes during the first connection.
        clock = SimpleNamespace(monotonic=lambda: 3600 if server.paths else 0)
        monkeypatch.setattr("bravo_queue._client.time", clock)
        app = App(server.url)
        assert [event.data async for event in Run[None](app, "j0-1").stream()] == [1]
        await app.close()
    assert [headers.get("last-event-id") for headers in server.headers] == [None, "1", "1"]

"""Server-sent events, as text and as what they mean."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from typing import Any, NamedTuple

ALIVE = ""
"""The kind of an event that has only an id, as a quiet stream sends now and then."""


class Sent(NamedTuple):
    """An event: where the stream goes on after it, its kind, and its JSON."""

    id: str
    kind: str
    data: Any


async def sent(chunks: AsyncIterator[bytes], last: str) -> AsyncIterator[Sent]:
    """The events that a stream's bytes make. One without an id has that of the event before."""
    kind, data, has_id = "message", b"", False
    async for line in _lines(chunks):
        name, _, value = line.partition(b":")
        value = value.removeprefix(b" ")
        if name == b"id":
            last, has_id = value.decode(), True
        elif name == b"event":
            kind = value.decode()
        elif name == b"data":
            data += value
        elif not line:
            if data or kind != "message":
                yield Sent(last, kind, json.loads(data or b"null"))
            elif has_id:
                yield Sent(last, ALIVE, None)
            kind, data, has_id = "message", b"", False


async def _lines(chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    parts: list[bytes] = []
    async for chunk in chunks:
        first, *others = chunk.split(b"\n")
        parts.append(first)
        for other in others:
            yield b"".join(parts).removesuffix(b"\r")
            parts = [other]

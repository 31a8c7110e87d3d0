"""The cluster as the library sees it: calls of its REST interface, at real nodes or in memory."""

from collections.abc import AsyncIterator
from typing import Any, NamedTuple, Protocol

CALL_S = 30.0
"""How long a call may take, with all that is tried again."""


class Event(NamedTuple):
    """A server-sent event: its kind, and the JSON that it brings."""

    kind: str
    data: Any


class Cluster(Protocol):
    """Answers the calls of one event loop."""

    async def call(
        self,
        method: str,
        path: str,
        body: str | None = None,
        *,
        wait_s: float = 0,
        call_s: float = CALL_S,
        key: str | None = None,
    ) -> Any:
        """The answer's JSON. BravoError if the call is refused, or no node answers in time."""
        ...

    async def content(self, path: str) -> bytes:
        """What is at a path, as it is."""
        ...

    def events(self, path: str) -> AsyncIterator[Event]:
        """What a stream of events brings, until it ends. A broken connection goes on where it was."""
        ...

    def url(self, link: str) -> str:
        """A link of the cluster as a whole URL. Nodes give a path unless they are told their address."""
        ...

    async def close(self) -> None:
        """Lets go of connections."""
        ...

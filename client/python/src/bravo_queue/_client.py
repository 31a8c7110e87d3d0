"""Calls of the REST interface, at one node after the other until one answers."""

import asyncio
import contextlib
import io
import itertools
import json
import math
import os
import random
import ssl
import time
import uuid
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Sequence
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import aiohttp
import certifi

from ._cluster import CALL_S, Event
from ._direct import Direct
from ._errors import BravoError
from ._events import ALIVE, Sent, sent
from ._nodes import Nodes

# Refusals that the same call may not meet again, later or at another node.
PASSING = frozenset({"rate_limited", "queue_full", "shed", "no_leader", "deadline_exceeded", "internal", "unreachable"})
# Of these, those that say something of the node that answered.
_OF_THE_NODE = frozenset({"shed", "no_leader", "deadline_exceeded", "internal", "unreachable"})
# Those that end when the cluster is back, unlike a limit that is met or data that is damaged.
OUTAGE = _OF_THE_NODE - {"internal"}
# What a proxy means by these statuses.
_OF_A_PROXY = {408: "unreachable", 429: "rate_limited"}
# Calls that do nothing twice though they come twice. A key would cost the cluster another write.
_REPEATABLE = frozenset(f"/api/v1/jobs/{what}" for what in ("ack", "extend", "journal", "nack", "park"))
# Calls whose answers name the leader, if that is another node.
_LED = ("/api/v1/jobs", "/lease")
_TRY_S = 10.0
# Of a body, with the slowest line that is waited for.
_BYTES_S = 100_000
_PIECE_BYTES = 1 << 18
_CONNECT_S = 2.0
_QUIET_S = 60.0
_CALLS_MAX = 64
# What a call makes of its answer.
_Read = Callable[[bytes], Any]


def servers_of(urls: str | Sequence[str] | None) -> list[str]:
    """The nodes to call: those given, else those of BRAVO_SERVER, else one on this machine."""
    if urls is None:
        urls = os.environ.get("BRAVO_SERVER") or "http://127.0.0.1:7700"
    listed = urls.split(",") if isinstance(urls, str) else urls
    servers = [url.strip().rstrip("/") for url in listed if url.strip()]
    for server in servers:
        if urlsplit(server).scheme not in ("http", "https") or not urlsplit(server).hostname:
            raise ValueError(f"{server!r} is no server's URL, as http://127.0.0.1:7700 is")
    if not servers:
        raise ValueError("no server is given")
    return servers


def key_of(api_key: str | None) -> str | None:
    """The API key: the one given, else that of BRAVO_API_KEY, else the content of BRAVO_API_KEY_FILE."""
    key = api_key or os.environ.get("BRAVO_API_KEY")
    if not key and (path := os.environ.get("BRAVO_API_KEY_FILE")):
        with open(path, encoding="utf-8") as file:
            key = file.read()
    key = (key or "").strip()
    if not (key.isascii() and key.isprintable()):
        raise ValueError("the API key has characters that no key has")
    return key or None


def is_final(error: BravoError) -> bool:
    """Whether a call was refused for what was in it, so that another attempt of its job would be refused too."""
    return error.code in ("payload_too_large", "invalid_argument") and not error._is_turned_away


def _tls() -> ssl.SSLContext:
    """What BRAVO_CA, BRAVO_CERT and BRAVO_CERT_KEY say, as for the command line."""
    authority, certificate = os.environ.get("BRAVO_CA"), os.environ.get("BRAVO_CERT")
    context = ssl.create_default_context(cafile=authority or certifi.where())
    if certificate:
        context.load_cert_chain(certificate, os.environ.get("BRAVO_CERT_KEY") or None)
    return context


class _Connections(NamedTuple):
    http: aiohttp.ClientSession
    direct: dict[str, Direct]
    """By server."""


async def _opened(servers: Sequence[str], headers: dict[str, str]) -> AsyncGenerator[_Connections, None]:
    """Connections. An event loop that ends closes its generators, and so these, where nobody else did."""
    # Loading authorities takes a while, and plain HTTP has no use for them.
    tls = _tls() if any(server.startswith("https:") for server in servers) else None
    connector = aiohttp.TCPConnector(limit=0, ssl=tls or True)
    # A password in a URL, or a name that has to be encoded, is left to aiohttp.
    direct = {server: Direct(server, headers, tls) for server in servers if server.isascii() and "@" not in server}
    # Like the command line, it takes no proxy and no password from the environment.
    cookies = aiohttp.DummyCookieJar()
    async with aiohttp.ClientSession(
        connector=connector, headers=headers, cookie_jar=cookies, skip_auto_headers=["content-type"]
    ) as http:
        try:
            yield _Connections(http, direct)
        finally:
            for connections in direct.values():
                await connections.close()


class Client:
    """Connections of one event loop."""

    def __init__(self, servers: Sequence[str], api_key: str | None) -> None:
        self._servers = servers
        self._nodes = Nodes(servers)
        self._turns = asyncio.Semaphore(_CALLS_MAX)
        # Jobs whose idempotency keys have the same beginning are written together, and so is what becomes of them.
        self._keys = map(f"{uuid.uuid4().hex}/{{}}".format, itertools.count())
        headers = {"authorization": f"Bearer {api_key}"} if api_key else {}
        self._connections = _opened(servers, headers)
        self._open: _Connections | None = None

    async def close(self) -> None:
        """Closes them."""
        await self._connections.aclose()

    def url(self, link: str) -> str:
        """A link as a whole URL: a path is one of the node that answered last."""
        return self._servers[self._nodes.at] + link if link.startswith("/") else link

    async def _session(self) -> _Connections:
        if self._open is None:
            self._open = await anext(self._connections)
        return self._open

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
        """The answer. What may pass is tried again, under the same key, until the time is over; `wait_s` comes on top,
        for a call that waits by itself."""
        # A program that does thousands of things at once has no thousands of connections.
        async with contextlib.nullcontext() if wait_s else self._turns:
            return await self._call(method, path, body, wait_s, call_s, key, json.loads)

    async def content(self, path: str) -> bytes:
        """What is at a path, as it is."""
        async with self._turns:
            content: bytes = await self._call("GET", path, None, 0, CALL_S, None, bytes)
        return content

    async def _call(
        self, method: str, path: str, body: str | None, wait_s: float, call_s: float, key: str | None, read: _Read
    ) -> Any:
        end = time.monotonic() + call_s + wait_s
        headers = {} if method == "GET" or path in _REPEATABLE else {"idempotency-key": key or next(self._keys)}
        if method != "GET":
            # Packing answers takes more time than it saves.
            headers["accept-encoding"] = "identity"
        if body is not None:
            headers["content-type"] = "application/json"
        pause = 0.05
        while True:
            at = self._nodes.at
            try:
                left = max(min(end - time.monotonic(), _TRY_S + wait_s), 0.01)
                return await self._try(method, self._servers[at], path, body, headers, left, read)
            except BravoError as error:
                if error.code not in PASSING:
                    raise
                # Each node has its own share of a rate, which programs that gather at a leader would use up.
                if error.code in _OF_THE_NODE or (error.code == "rate_limited" and self._nodes.is_following):
                    self._nodes.leave(at)
                longer = pause if error.retry_after_ms is None else max(error.retry_after_ms / 1000, 0.01)
                if time.monotonic() + longer >= end:
                    raise
                await asyncio.sleep(longer)
                pause = min(pause * random.uniform(1.5, 2.5), 2)

    async def events(self, path: str) -> AsyncIterator[Event]:
        """What a stream of events brings, until its `end`. It goes on at the next node where one breaks off."""
        last, pause, end = "", 0.05, math.inf
        while True:
            at = self._nodes.at
            try:
                async for event in self._stream(self._servers[at] + path, last):
                    last, pause, end = event.id, 0.05, math.inf
                    if event.kind == "end":
                        return
                    if event.kind != ALIVE:
                        yield Event(event.kind, event.data)
            except BravoError as error:
                # The time counts from the first failure, however long the stream was quiet before it.
                end = min(end, time.monotonic() + CALL_S)
                if error.code not in PASSING or time.monotonic() + pause >= end:
                    raise
                self._nodes.leave(at)
            await asyncio.sleep(pause)
            pause = min(pause * random.uniform(1.5, 2.5), 2)

    async def _stream(self, url: str, last: str) -> AsyncIterator[Sent]:
        """One connection's events, from the one after `last`."""
        headers = {"accept": "text/event-stream"} | ({"last-event-id": last} if last else {})
        # A quiet stream says now and then that it is alive.
        timeout = aiohttp.ClientTimeout(sock_connect=_CONNECT_S, sock_read=_QUIET_S)
        http = (await self._session()).http
        try:
            async with http.get(url, headers=headers, timeout=timeout, allow_redirects=False) as answer:
                if answer.status == 204:
                    # It was over before.
                    yield Sent(last, "end", None)
                elif answer.status >= 300:
                    raise _refusal(url, answer.status, await answer.read())
                async for event in sent(answer.content.iter_any(), last):
                    yield event
        except (aiohttp.ClientError, asyncio.TimeoutError, ValueError) as error:
            raise BravoError("unreachable", f"{url}: {str(error) or type(error).__name__}") from error

    async def _try(
        self, method: str, server: str, path: str, body: str | None, headers: dict[str, str], left: float, read: _Read
    ) -> Any:
        # The node gives up a little earlier, and says so.
        headers = headers | {"x-timeout-ms": str(int(left * 1000) + 1)}
        content = None if body is None else body.encode()
        direct, url = (await self._session()).direct.get(server), server + path
        # A short lease has no second to spare for a silent node.
        silent_s = left + (min(left / 4, 1) if path in _REPEATABLE else 1)
        try:
            if direct is not None and path in _REPEATABLE and content is not None and len(content) < _PIECE_BYTES:
                answer_s = silent_s + len(content) / _BYTES_S
                status, text = await direct.post(path, headers, content, min(_CONNECT_S, left), answer_s)
            else:
                status, text = await self._request(method, url, content, headers, left, silent_s)
            if status < 300:
                return read(text)
        except (aiohttp.ClientError, asyncio.TimeoutError, OSError, ValueError) as error:
            raise BravoError("unreachable", f"{url}: {str(error) or type(error).__name__}") from error
        raise _refusal(url, status, text)

    async def _request(
        self, method: str, url: str, content: bytes | None, headers: dict[str, str], left: float, silent_s: float
    ) -> tuple[int, bytes]:
        total = None if content is None else silent_s + len(content) / _BYTES_S
        timeout = aiohttp.ClientTimeout(total, sock_connect=min(_CONNECT_S, left), sock_read=silent_s)
        # In pieces, a large one does not hold up the event loop.
        data = content if content is None or len(content) < _PIECE_BYTES else io.BytesIO(content)
        http = (await self._session()).http
        async with http.request(
            method, url, data=data, headers=headers, timeout=timeout, allow_redirects=False
        ) as answer:
            if method == "POST" and url.endswith(_LED):
                self._nodes.note(answer.headers.get("x-leader", ""))
            return answer.status, await answer.read()


def _refusal(url: str, status: int, text: bytes) -> BravoError:
    """What an answer says that is no success."""
    try:
        problem = json.loads(text)
        return BravoError(str(problem["code"]), str(problem["detail"]), problem.get("retry_after_ms"))
    except (ValueError, KeyError, TypeError, AttributeError):
        code = "unreachable" if status >= 500 else _OF_A_PROXY.get(status, "invalid_argument")
        error = BravoError(code, f"{url} answered {status}, and not as a node of Bravo does")
        error._is_turned_away = status not in (400, 413)
        return error

"""Small POSTs over kept connections, without aiohttp.

A run makes one for each step. aiohttp takes a third of a worker's CPU time for them, for features that they do not use.
"""

import asyncio
import contextlib
import ssl
import time
from collections.abc import Mapping
from typing import NamedTuple
from urllib.parse import urlsplit

# Servers, and what is between, forget connections that are idle for long.
_IDLE_S = 15.0


class _Connection(NamedTuple):
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    used_at: float


class Direct:
    """HTTP/1.1 to one server. Each call has a connection to itself; `headers` go with all of them."""

    def __init__(self, server: str, headers: Mapping[str, str], tls: ssl.SSLContext | None) -> None:
        url = urlsplit(server)
        self._tls = tls if url.scheme == "https" else None
        self._address = (url.hostname, url.port or (443 if self._tls else 80))
        self._prefix = url.path
        self._headers = _lines({"host": url.netloc, **headers})
        self._idle: list[_Connection] = []

    async def post(
        self, path: str, headers: Mapping[str, str], body: bytes, connect_s: float, answer_s: float
    ) -> tuple[int, bytes]:
        """The status and the body of the answer. OSError, ValueError or asyncio's TimeoutError if there is none."""
        reader, writer = self._kept() or await asyncio.wait_for(self._connect(), connect_s)
        head = f"POST {self._prefix}{path} HTTP/1.1\r\n{self._headers}{_lines(headers)}content-length: {len(body)}\r\n"
        late = asyncio.get_running_loop().call_later(answer_s, reader.set_exception, TimeoutError("no answer in time"))
        is_kept = False
        try:
            writer.write(f"{head}\r\n".encode() + body)
            status, text, is_kept = await _answer(reader)
            return status, text
        except (asyncio.IncompleteReadError, asyncio.LimitOverrunError) as error:
            raise ConnectionError("the answer broke off") from error
        finally:
            late.cancel()
            if is_kept:
                self._idle.append(_Connection(reader, writer, time.monotonic()))
            else:
                writer.transport.abort()

    async def close(self) -> None:
        """Closes the connections that no call has."""
        idle, self._idle = self._idle, []
        for _, writer, _ in idle:
            writer.transport.abort()
            with contextlib.suppress(OSError):
                await writer.wait_closed()

    async def _connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        return await asyncio.open_connection(*self._address, ssl=self._tls, happy_eyeballs_delay=0.25)

    def _kept(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        while self._idle:
            reader, writer, used_at = self._idle.pop()
            if time.monotonic() - used_at < _IDLE_S and not reader.at_eof() and reader.exception() is None:
                return reader, writer
            writer.transport.abort()
        return None


def _lines(headers: Mapping[str, str]) -> str:
    return "".join(f"{name}: {value}\r\n" for name, value in headers.items())


async def _answer(reader: asyncio.StreamReader) -> tuple[int, bytes, bool]:
    """The status, the body, and whether the connection takes another call. Proxies frame it in three ways."""
    status = 100
    while status < 200:
        first, *lines = (await reader.readuntil(b"\r\n\r\n")).lower().split(b"\r\n")
        version, _, rest = first.partition(b" ")
        status = int(rest[:3])
    headers = {name: value.strip() for name, _, value in (line.partition(b":") for line in lines)}
    is_kept = version == b"http/1.1" and b"close" not in headers.get(b"connection", b"")
    if b"chunked" in headers.get(b"transfer-encoding", b""):
        return status, await _chunks(reader), is_kept
    if (length := headers.get(b"content-length")) is not None:
        return status, await reader.readexactly(int(length)), is_kept
    return status, await reader.read(), False


async def _chunks(reader: asyncio.StreamReader) -> bytes:
    chunks = []
    while size := int((await reader.readuntil(b"\r\n")).partition(b";")[0], 16):
        chunks.append((await reader.readexactly(size + 2))[:-2])
    # Trailers end with an empty line.
    while await reader.readuntil(b"\r\n") != b"\r\n":
        pass
    return b"".join(chunks)

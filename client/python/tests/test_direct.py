"""The connections that carry journals, at a server that answers in bytes."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from bravo_queue._direct import Direct

pytestmark = pytest.mark.anyio
OK = b"HTTP/1.1 200 OK\r\n"
PLAIN = OK + b"Content-Length: 2\r\n\r\n{}"


@asynccontextmanager
async def answering(*answers: bytes) -> AsyncIterator[tuple[Direct, list[bytes]]]:
    """The answers in turn, and what came by each connection. An answer that ends in `!` closes its connection."""
    left, heard = list(answers), []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        handlers.append(asyncio.current_task())
        heard.append(b"")
        place = len(heard) - 1
        try:
            while True:
                request = await reader.readuntil(b"[]")
                heard[place] += request
                answer = left.pop(0)
                writer.write(answer.removesuffix(b"!"))
                if answer.endswith(b"!"):
                    break
        except (asyncio.IncompleteReadError, ConnectionError):
            pass
        writer.close()

    handlers: list[asyncio.Task[None] | None] = []
    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        direct = Direct(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/bravo", {"authorization": "a"}, None)
        yield direct, heard
        await direct.close()
        await asyncio.gather(*filter(None, handlers))


async def post(direct: Direct, answer_s: float = 600) -> tuple[int, bytes]:
    return await direct.post("/journal", {"x": "y"}, b"[]", 600, answer_s)


@pytest.mark.parametrize(
    ("answer", "connections"),
    [
        (PLAIN, 1),
        (b"HTTP/1.1 103 Early Hints\r\n\r\n" + PLAIN, 1),
        (OK + b"Transfer-Encoding: chunked\r\n\r\n1;a=b\r\n{\r\n1\r\n}\r\n0\r\nTrailer: 1\r\n\r\n", 1),
        (OK + b"Connection: close\r\nContent-Length: 2\r\n\r\n{}", 2),
        (OK + b"\r\n{}!", 2),
    ],
)
async def test_an_answer_is_read_however_it_is_framed(answer: bytes, connections: int) -> None:
    async with answering(answer, PLAIN) as (direct, heard):
        assert [await post(direct), await post(direct)] == [(200, b"{}")] * 2
    assert len(heard) == connections
    assert heard[0].startswith(b"POST /bravo/journal HTTP/1.1\r\nhost: 127.0.0.1:")
    assert heard[0].endswith(b"\r\nauthorization: a\r\nx: y\r\ncontent-length: 2\r\n\r\n[]")


@pytest.mark.parametrize("answer", [b"!", PLAIN[:-1] + b"!", b"no HTTP\r\n\r\n", b""])
async def test_a_connection_without_a_whole_answer_is_not_used_again(answer: bytes) -> None:
    async with answering(answer, PLAIN) as (direct, heard):
        with pytest.raises((OSError, ValueError)):
            await post(direct, 600 if answer else 0.05)
        assert await post(direct) == (200, b"{}")
    assert len(heard) == 2

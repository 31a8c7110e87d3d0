"""Which node gets the next call."""

from collections.abc import Iterable

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from bravo_queue._client import Client
from bravo_queue._nodes import Nodes


class Calls:
    """At the first of three nodes, with a clock of their own."""

    def __init__(self) -> None:
        self.now = 0.0
        self.nodes = Nodes(["http://a:1", "https://B:1", "http://c:1"], lambda: self.now)
        self.nodes.at = 0

    def hear(self, leaders: Iterable[str], apart_s: float = 0.01) -> int:
        for leader in leaders:
            self.now += apart_s
            self.nodes.note(leader)
        return self.nodes.at


def test_calls_move_only_to_a_listed_node_that_does_all_of_much_work() -> None:
    assert Calls().hear(["b:1"] * 31) == 0
    assert Calls().hear(["b:1"] * 32) == 1
    assert Calls().hear(["b:1"] * 99, apart_s=1) == 0
    for leaders in (["b:1", "c:1"], ["b:1"] * 31 + [""], ["b:11"], [""]):
        assert Calls().hear(leaders * 99) == 0


def test_a_leader_that_failed_is_left_alone_for_a_while() -> None:
    calls = Calls()
    calls.nodes.leave(0)
    calls.nodes.leave(0)
    assert calls.hear(["a:1"] * 2_900) == 1
    assert calls.hear(["a:1"] * 200) == 0


@pytest.mark.anyio
@pytest.mark.parametrize("path", ["/api/v1/jobs", "/api/v1/queues/q/lease"])
async def test_a_client_follows_the_leader_until_it_meets_a_limit_there(path: str) -> None:
    is_limited = False

    async def pass_on(request: web.BaseRequest) -> web.Response:
        named = {"X-Leader": f"127.0.0.1:{leader.port}"} if request.path == path else {}
        return web.json_response("follower", headers=named)

    async def lead(request: web.BaseRequest) -> web.Response:
        problem = {"code": "rate_limited", "detail": ""}
        return web.json_response(problem, status=429) if is_limited else web.json_response("leader")

    async with RawTestServer(pass_on) as follower, RawTestServer(lead) as leader:
        client = Client([f"http://127.0.0.1:{server.port}" for server in (follower, leader)], None)
        client._nodes.at, client._nodes._now = 0, lambda: 0.0
        for _ in range(32):
            assert await client.call("POST", "/api/v1/workflows", "{}") == "follower"
            assert await client.call("POST", path, "{}") == "follower"
        assert await client.call("POST", path, "{}") == "leader"
        is_limited = True
        assert await client.call("POST", path, "{}") == "follower"
        await client.close()

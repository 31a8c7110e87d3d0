"""What callers send, and what they do with the answers, at nodes that are played."""

import asyncio
import os
import ssl
import subprocess
import sys
from pathlib import Path

import pytest

from bravo_queue import App, BravoError, Run, RunFailed
from bravo_queue._client import key_of, servers_of
from cluster import certs
from played import node, refusal
from working import working

pytestmark = pytest.mark.anyio
STARTED = (201, {"jobs": [{"id": "j0-1"}]})


def mail(to: str, subject: str = "none") -> str:
    """Sends a mail."""
    return f"{to}: {subject}"


def test_calling_a_task_is_calling_its_function() -> None:
    task = App().task(mail)
    assert task("ann", subject="tea") == "ann: tea"
    assert (task.name, task.queue, task.__doc__) == ("mail", "mail", "Sends a mail.")


async def test_a_start_sends_the_tasks_and_the_runs_options() -> None:
    with node(STARTED) as server:
        app = App(server.url, api_key="secret")
        task = app.task(name="send", queue="mail", retries=2)(mail)
        options = task.options(delay="2s", priority=0, unique_key="u", order_key="o", metadata={"a": 1})
        run = await options.start("ann")
        await task.start("bob", subject="tea")
        await app.close()
    assert run.id == "j0-1"
    common = {"queue": "mail", "max_attempts": 3}
    chosen = {"delay_ms": 2000, "priority": 0, "unique_key": "u", "order_key": "o"}
    payload = {"to": "bob", "subject": "tea"}
    assert server.bodies == [
        {"jobs": [common | chosen | {"metadata": {"task": "send", "a": 1}, "payload": ["ann"]}]},
        {"jobs": [common | {"metadata": {"task": "send"}, "payload": payload}]},
    ]
    assert server.headers[0]["authorization"] == "Bearer secret"
    (first, one), (second, other) = (headers["idempotency-key"].split("/") for headers in server.headers)
    assert first == second and one != other, "so the jobs go to the same partition"


async def test_arguments_that_the_function_does_not_take_are_found_by_the_type_checker_and_sent_to_nobody() -> None:
    task = App().task(mail)
    with pytest.raises(TypeError):
        await task.start(subject="tea")  # type: ignore[call-arg]
    with pytest.raises(TypeError):
        await task.start("ann", mail)  # type: ignore[arg-type]


async def test_a_call_goes_on_at_the_next_node_under_the_same_key() -> None:
    with node((503, refusal("no_leader"))) as first, node((502, b"a proxy")) as second, node(STARTED) as third:
        with node() as lost:
            pass
        app = App([lost.url, first.url, second.url, third.url])
        app._client()._nodes.at = 0
        await app.task(mail).start("ann")
        await app.close()
    keys = [asked.headers[0]["idempotency-key"] for asked in (first, second, third)]
    assert len(set(keys)) == 1


async def test_what_does_nothing_twice_goes_without_a_key_which_would_cost_a_write() -> None:
    with node((200, {"results": []}), STARTED) as server:
        client = App(server.url)._client()
        await client.call("POST", "/api/v1/jobs/journal", '{"journals": []}')
        await client.call("POST", "/api/v1/jobs", '{"jobs": []}')
        await client.close()
    assert ["idempotency-key" in headers for headers in server.headers] == [False, True]


def test_a_program_that_closes_nothing_ends_without_a_word() -> None:
    program = "import asyncio, sys, bravo_queue as b; asyncio.run(b.Run(b.App(sys.argv[1]), 'a').result())"
    with node((200, {"state": "succeeded"})) as server:
        told = subprocess.run(
            [sys.executable, "-X", "dev", "-c", program, server.url],
            env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)},
            capture_output=True,
            check=True,
        )
    assert (told.stdout, told.stderr) == (b"", b"")


async def test_a_node_that_is_full_is_asked_again_when_it_says() -> None:
    with node((429, refusal("queue_full", 10)), STARTED) as server:
        app = App(server.url)
        await app.task(mail).start("ann")
        await app.close()
    assert len(server.bodies) == 2


async def test_a_refusal_has_the_servers_code_and_detail() -> None:
    with node((403, refusal("permission_denied"))) as server:
        app = App(server.url)
        with pytest.raises(BravoError) as caught:
            await app.task(mail).start("ann")
        await app.close()
    assert (caught.value.code, caught.value.detail) == ("permission_denied", "it is permission_denied")
    assert caught.value.retry_after_ms is None and len(server.bodies) == 1


async def test_a_result_is_waited_for() -> None:
    waiting = (200, {"state": "leased"})
    with node(waiting, waiting, (200, {"state": "succeeded", "result": [1]})) as server:
        app = App(server.url)
        assert await Run[list[int]](app, "a/b").result() == [1]
        await app.close()
    assert server.paths == ["/api/v1/jobs/a%2Fb?wait_ms=10000"] * 3


async def test_a_result_is_asked_for_again_and_again_where_a_node_does_not_wait() -> None:
    done = {"state": "succeeded", "result": 1}
    with node((400, refusal("invalid_argument")), (200, {"state": "leased"}), (200, done)) as server:
        app = App(server.url)
        assert await Run[int](app, "a").result() == 1
        await app.close()
    assert server.paths == ["/api/v1/jobs/a?wait_ms=10000", *["/api/v1/jobs/a"] * 2]


@pytest.mark.parametrize("state", ["dead", "cancelled"])
async def test_a_run_without_a_result_raises_its_error(state: str) -> None:
    with node((200, {"state": state, "error": "ValueError: no"})) as server:
        app = App(server.url)
        with pytest.raises(RunFailed, match=f"{state}: ValueError: no"):
            await Run[None](app, "j0-1").result()
        await app.close()


async def test_cancelling_a_run_that_is_over_changes_nothing() -> None:
    with node((409, refusal("conflict"))) as server:
        app = App(server.url)
        await Run[None](app, "j0-1").cancel()
        await app.close()


def test_two_tasks_of_one_name_are_refused() -> None:
    app = App()
    app.task(mail)
    with pytest.raises(ValueError, match="two tasks named 'mail'"):
        app.task(mail)


async def test_a_worker_without_tasks_for_its_queues_is_refused() -> None:
    app = App()
    with pytest.raises(ValueError, match="there are no tasks"):
        await app.work()
    app.task(mail)
    with pytest.raises(ValueError, match="no task has the queue post"):
        await app.work(["post"])


def test_servers_and_key_come_from_the_environment(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("BRAVO_SERVER", "http://a:1, https://b:2/")
    assert servers_of(None) == ["http://a:1", "https://b:2"]
    assert servers_of(["http://c"]) == ["http://c"]
    with pytest.raises(ValueError, match="'b:7700' is no server's URL"):
        servers_of("b:7700")
    monkeypatch.delenv("BRAVO_API_KEY", raising=False)
    (tmp_path / "key").write_text("from-file\n")
    monkeypatch.setenv("BRAVO_API_KEY_FILE", str(tmp_path / "key"))
    assert key_of(None) == "from-file"
    monkeypatch.setenv("BRAVO_API_KEY", "from-variable")
    assert (key_of(None), key_of("given")) == ("from-variable", "given")


async def test_an_authority_and_a_client_certificate_come_from_the_environment(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    certs(tmp_path, "init")
    certs(tmp_path, "server", "--host", "127.0.0.1")
    certs(tmp_path, "client", "--name", "ann", "--project", "shop", "--roles", "enqueue")
    folder = tmp_path / "certs"
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=folder / "client-ca.pem")
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.load_cert_chain(folder / "server-127.0.0.1.pem", folder / "server-127.0.0.1.key")
    monkeypatch.setenv("BRAVO_CA", str(folder / "client-ca.pem"))
    monkeypatch.setenv("BRAVO_CERT", str(folder / "client-ann.pem"))
    monkeypatch.setenv("BRAVO_CERT_KEY", str(folder / "client-ann.key"))
    with node(STARTED, tls=tls) as server:
        app = App(server.url)
        assert (await app.task(mail).start("ann")).id == "j0-1"
        assert await app._client().call("POST", "/api/v1/jobs/journal", "{}") == STARTED[1]
        await app.close()


async def test_an_ack_goes_with_the_next_lease_call() -> None:
    leased = {"id": "j0-1", "lease_token": 7, "queue": "mail", "metadata": {}, "payload": "ann"}
    acked = {"jobs": [], "results": [{"id": "j0-1", "ok": True}]}
    with node((200, {"jobs": [leased]}), (200, acked), (200, {"jobs": []})) as server:
        app = App(server.url)
        app.task(mail)
        async with working(app, concurrency=1):
            while len(server.bodies) < 3:
                await asyncio.sleep(0.01)
    assert set(server.paths) == {"/api/v1/queues/mail/lease"}
    assert [body["acks"] for body in server.bodies[:3]] == [
        [],
        [{"id": "j0-1", "lease_token": 7, "result": "ann: none"}],
        [],
    ]


@pytest.mark.parametrize("status", [408, 429])
async def test_a_call_is_repeated_if_a_proxy_is_busy(status: int) -> None:
    with node((status, b"<html>a proxy</html>"), (200, {"results": []})) as server:
        app = App(server.url)
        assert await app._client().call("POST", "/api/v1/jobs/ack", '{"acks": []}') == {"results": []}
        await app.close()

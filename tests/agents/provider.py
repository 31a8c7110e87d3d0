"""The model that agents call. As a provider with idempotency keys does, it has one side effect for each key."""

import contextlib
import threading
from collections import Counter
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple


class Call(NamedTuple):
    """A call that arrived. Workers are numbered in the order in which they were started."""

    worker: int
    key: str
    prompt: str


def answer_to(prompt: str) -> str:
    """What the model says."""
    return f"<{prompt}>"


class Provider(ThreadingHTTPServer):
    """Serves at a free port. A worker's URL ends with its number."""

    request_queue_size = 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self._changed = threading.Condition()
        self._calls: list[Call] = []
        self._effects: dict[str, str] = {}
        self._holds: Callable[[str], bool] = lambda _: False
        self._held: list[Call] = []
        self._last_dead = 0
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def hold(self, which: Callable[[str], bool]) -> None:
        """From now on calls with these prompts wait before their effect, and no others."""
        with self._changed:
            self._holds = which
            self._changed.notify_all()

    def held(self) -> list[str]:
        """The prompts of the calls that wait."""
        with self._changed:
            return [call.prompt for call in self._held if self._waits(call)]

    def drop(self, worker: int) -> None:
        """A worker is dead: its calls that have had no effect yet never have one."""
        with self._changed:
            self._last_dead = worker
            self._changed.notify_all()

    def calls(self) -> list[Call]:
        """All that arrived."""
        with self._changed:
            return list(self._calls)

    def effects(self, topic: str) -> Counter[str]:
        """How often each prompt about a topic was paid for."""
        with self._changed:
            return Counter(prompt for prompt in self._effects.values() if topic in prompt)

    def complete(self, call: Call) -> str | None:
        """The answer to a call, which is that of the first one with its key. None if the caller has died."""
        with self._changed:
            self._calls.append(call)
            self._held.append(call)
            self._changed.wait_for(lambda: not self._waits(call))
            self._held.remove(call)
            if call.worker <= self._last_dead:
                return None
            return answer_to(self._effects.setdefault(call.key, call.prompt))

    def _waits(self, call: Call) -> bool:
        return call.worker > self._last_dead and self._holds(call.prompt)


class Handler(BaseHTTPRequestHandler):
    """One call: the prompt is its body."""

    server: Provider

    def handle(self) -> None:
        # Callers are killed at any moment.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_POST(self) -> None:
        length = int(self.headers.get("content-length", 0))
        prompt = self.rfile.read(length)
        if not prompt or len(prompt) < length:
            return
        answer = self.server.complete(Call(int(self.path[1:]), self.headers["idempotency-key"], prompt.decode()))
        if answer is not None:
            self.send_response(200)
            self.send_header("content-length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer.encode())

    def log_message(self, *_: object) -> None:
        pass

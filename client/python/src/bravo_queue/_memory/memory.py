"""The calls of the REST interface, answered in memory."""

from __future__ import annotations

import asyncio
import functools
import inspect
import itertools
import json
import re
import time
from collections.abc import AsyncIterator, Callable
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

from .._cluster import CALL_S, Event
from .._errors import BravoError
from .job import Job, Json
from .jobs import Jobs
from .routes import ROUTES, Call

# So many turns of the event loop without a change mean that nothing more comes by itself.
_TURNS = 50


class Memory:
    """A cluster for one event loop. Its time stands still while there is work, and skips to what is due next."""

    def __init__(self, patience_s: float = 1.0) -> None:
        self._patience_s = patience_s
        self._change = asyncio.Event()
        self._served: set[str] = set()
        self._answers: dict[str, Json] = {}
        self.artifacts: dict[str, list[Any]] = {}
        self.workflows: set[str] = set()
        """The names of those that a test has a function for."""
        self.jobs: Jobs = Jobs(round(time.time() * 1000), self._changed)

    async def close(self) -> None:
        """There is nothing to close."""

    def url(self, link: str) -> str:
        """A URL that leads nowhere."""
        return f"http://bravo.invalid{link}"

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
        """Answers a call. A lease call that is repeated under its key ends with what it got so far."""
        if key is not None and key in self._answers:
            return self._answers.pop(key)
        url = urlsplit(path)
        query = {name: values[0] for name, values in parse_qs(url.query).items()}
        for pattern, route in ROUTES.items():
            if found := re.fullmatch(pattern, f"{method} {url.path}"):
                call = Call(
                    [unquote(part) for part in found.groups()], None if body is None else json.loads(body), query, key
                )
                answer = route(self, call)
                # What leaves here is nobody else's.
                return json.loads(json.dumps(await answer if inspect.isawaitable(answer) else answer))
        raise BravoError("not_found", f"a cluster in memory has no {method} {url.path}")

    async def content(self, path: str) -> bytes:
        """What is at a path, as it is: here always JSON."""
        return json.dumps(await self.call("GET", path)).encode()

    async def events(self, path: str) -> AsyncIterator[Event]:
        """What a run emitted, and what it emits until it is over."""
        job = self.jobs.get(unquote(path.split("/")[-2]))
        for place in itertools.count():
            await self.until(functools.partial(_has_event, job, place), f"run {job.id}")
            if place == len(job.events):
                return
            yield Event(*job.events[place])

    async def until(self, is_so: Callable[[], bool], what: str) -> None:
        """Lets things happen until it is so. When nothing can happen now, time passes."""
        while not is_so():
            change = self._change
            if self._is_busy():
                await change.wait()
                continue
            for _ in range(_TURNS):
                await asyncio.sleep(0)
            if change.is_set() or self._is_busy():
                continue
            if (next_ms := self.jobs.next_ms()) is not None:
                self.jobs.pass_to(next_ms)
                continue
            try:
                await asyncio.wait_for(change.wait(), self._patience_s)
            except asyncio.TimeoutError:
                raise RuntimeError(f"{what} will never end: {self._lack()}") from None

    async def settle(self) -> None:
        """Lets all happen that needs no time."""
        for _ in range(_TURNS):
            await asyncio.sleep(0)
        while self._is_busy():
            await self._change.wait()

    async def pass_time(self, ms: int) -> None:
        """Lets all happen that is due within this time."""
        end_ms = self.jobs.now_ms + ms
        while True:
            await self.settle()
            if self.jobs.now_ms >= end_ms:
                return
            next_ms = self.jobs.next_ms()
            self.jobs.pass_to(end_ms if next_ms is None else min(next_ms, end_ms))

    async def lease(self, queue: str, asked: Json, key: str | None) -> Json:
        """Gives jobs of a queue to a worker. One that waits does so until there is one."""
        self._served.add(queue)
        answer: Json = {"jobs": [], "results": self.each(self.jobs.ack, asked.get("acks") or [])}
        if key is not None:
            self._answers[key] = answer
        while key is None or key in self._answers:
            change = self._change
            answer["jobs"] += self.jobs.take(queue, asked)
            if answer["jobs"] or not asked.get("wait_ms"):
                break
            await change.wait()
        self._answers.pop(key or "", None)
        return answer

    def each(self, do: Callable[[Json], Json], items: list[Json]) -> list[Json]:
        """What became of each item."""
        results = []
        for item in items:
            try:
                results.append({"id": item["id"], "ok": True, "code": None} | do(item))
            except BravoError as error:
                results.append({"id": item["id"], "ok": False, "code": error.code})
        return results

    def _changed(self) -> None:
        change, self._change = self._change, asyncio.Event()
        change.set()

    def _is_busy(self) -> bool:
        return any(job.state == "leased" or (job.state == "ready" and self._is_served(job)) for job in self.jobs)

    def _is_served(self, job: Job) -> bool:
        return job.fields["queue"] in self._served

    def _lack(self) -> str:
        """What is missing for something to happen."""
        for job in self.jobs:
            if job.state == "ready" and not self._is_served(job):
                return f"nobody works on queue {job.fields['queue']!r}"
            for key, wait in job.waits.items():
                if job.state == "parked" and "signal" in wait.fields:
                    return f"run {job.id} waits for {key}, which nobody sends"
        return "nothing is left to be done"


def _has_event(job: Job, place: int) -> bool:
    """Whether there is an event at this place, or will never be one."""
    return job.is_over or len(job.events) > place

"""Leases jobs from several queues, and runs as many at once as it may."""

import asyncio
import logging
import os
import socket
import uuid
from collections.abc import Mapping, Sequence
from typing import Any

from ._heartbeat import Heartbeat
from ._job import STOPPED, Job
from ._leases import Leases
from ._outbox import Outbox
from ._runs.exchange import Exchange
from ._slots import Slots
from ._task import Task

log = logging.getLogger("bravo_queue")

_WAIT_S = 10.0
# How long cancelled functions may take to clean up, and then the last acks to arrive.
_CLEAN_UP_S = 5.0


class Worker:
    """One call of `App.work`."""

    def __init__(
        self,
        tasks: Mapping[str, Task[Any, Any, Any]],
        exchange: Exchange,
        heartbeat: Heartbeat,
        queues: Sequence[str],
        concurrency: int,
        grace_s: float,
        labels: Mapping[str, str] | None = None,
    ) -> None:
        if not 1 <= concurrency <= 1000:
            raise ValueError("a worker runs 1 to 1,000 jobs at once")
        self._tasks, self._queues = tasks, queues
        self._grace_s = grace_s
        self._id = f"{socket.gethostname()[:100]}-{os.getpid()}-{uuid.uuid4().hex[:6]}"
        self._slots = Slots(concurrency)
        self._running: dict[asyncio.Task[None], Job] = {}
        self._exchange = exchange
        self._heartbeat = heartbeat
        self._outbox = Outbox(exchange.cluster, heartbeat.remove, lambda: bool(self._running))
        asked = {"worker_id": self._id, "capacity": concurrency, "lease_ms": exchange.lease_ms}
        if labels:
            asked["labels"] = dict(labels)
        self._leases = Leases(exchange.cluster, self._outbox, asked, self._give_back)

    async def run(self, stopped: asyncio.Event) -> None:
        """Works until it is stopped or cancelled, or meets a refusal that waiting does not mend."""
        log.info("worker %s takes jobs of %s", self._id, ", ".join(self._queues))
        polls = [asyncio.create_task(self._poll(queue)) for queue in self._queues]
        told = asyncio.create_task(stopped.wait())
        parts = [*polls, self._outbox.sender]
        try:
            await asyncio.wait([told, *parts], return_when=asyncio.FIRST_COMPLETED)
        finally:
            told.cancel()
            await self._end(polls)
        for part in parts:
            if not part.cancelled() and (error := part.exception()) is not None:
                raise error

    async def _end(self, polls: list[asyncio.Task[None]]) -> None:
        log.info("worker %s stops, with %d jobs in hand", self._id, len(self._running))
        for poll in polls:
            poll.cancel()
        try:
            await asyncio.wait(polls)
            if self._running:
                await asyncio.wait(self._running, timeout=self._grace_s)
        finally:
            # A cancel cuts the grace short. The heartbeat has to end all the same, or it would keep the leases.
            try:
                await self._stop_jobs()
            finally:
                self._outbox.sender.cancel()
                await self._heartbeat.close()
                await self._exchange.cluster.close()

    async def _stop_jobs(self) -> None:
        for job in self._running.values():
            job.stop(STOPPED)
        if self._running:
            await asyncio.wait(self._running, timeout=_CLEAN_UP_S)
        await self._outbox.close(_CLEAN_UP_S)

    async def _poll(self, queue: str) -> None:
        """Takes jobs of one queue while there are free slots. Queues take turns at these."""
        while True:
            free = await self._slots.take_all()
            leased: list[dict[str, Any]] = []
            try:
                leased = await self._leases.take(queue, free, _WAIT_S if len(self._queues) == 1 else 0)
            finally:
                self._slots.release(free - len(leased))
            for job in leased:
                self._start(job)
            if not leased and len(self._queues) > 1:
                await self._wait(queue)

    async def _wait(self, queue: str) -> None:
        """Waits for the first job of an idle queue without a slot, which other queues may use meanwhile."""
        for job in await self._leases.take(queue, 1, _WAIT_S):
            if self._slots.take_one():
                self._start(job)
            else:
                self._give_back(job)

    def _start(self, leased: dict[str, Any]) -> None:
        job = Job(leased, self._tasks, self._exchange)
        self._heartbeat.add(job)
        running = asyncio.create_task(self._do(job))
        self._running[running] = job
        running.add_done_callback(self._running.pop)

    async def _do(self, job: Job) -> None:
        end = await job.run()
        if end is None:
            self._heartbeat.remove(job)
        else:
            self._outbox.add(end[0], job, end[1])
        job.when_free(self._slots.release)

    def _give_back(self, leased: dict[str, Any]) -> None:
        job = Job(leased, self._tasks, self._exchange)
        kind, item = job.given_back()
        self._outbox.add(kind, job, item)

"""Prolongs leases from a thread of its own, so that a function may compute without pause."""

import asyncio
import json
import logging
import threading
from collections.abc import Callable
from typing import Any

from ._cluster import Cluster
from ._errors import BravoError
from ._job import Job
from ._runs.execution import CANCELLED, LOST

log = logging.getLogger("bravo_queue")
_ITEMS_MAX = 1000


class Heartbeat:
    """The leases of a worker. Those that are lost or not wanted any more are stopped in the worker's event loop."""

    def __init__(self, client: Callable[[], Cluster], lease_s: float) -> None:
        self._client = client
        self._lease_s = lease_s
        self._jobs: dict[tuple[str, int], Job] = {}
        self._lock = threading.Lock()
        self._worker = asyncio.get_running_loop()
        self._ended = asyncio.Event()
        # Several beats fit in a lease, and a cancel is heard of soon.
        self._every_s = min(self._lease_s / 4, 3)
        self._begin()

    def add(self, job: Job) -> None:
        """Prolongs its lease from now on."""
        with self._lock:
            self._jobs[job.id, job.token] = job

    def remove(self, job: Job) -> None:
        """Lets its lease end."""
        with self._lock:
            self._jobs.pop((job.id, job.token), None)

    async def close(self) -> None:
        """Ends the thread. One that waits for a lost cluster ends with the program."""
        self._loop.call_soon_threadsafe(self._ended.set)
        await asyncio.to_thread(self._thread.join, 1)

    def _begin(self) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._run, name="bravo-heartbeat", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        try:
            self._loop.run_until_complete(self._beat())
        finally:
            self._loop.close()

    async def _beat(self) -> None:
        client, clock = self._client(), asyncio.get_running_loop().time
        next_s = clock() + self._every_s
        heard_s: dict[Job, float] = {}
        while not self._ended.is_set():
            try:
                await asyncio.wait_for(self._ended.wait(), next_s - clock())
            except asyncio.TimeoutError:
                # After a beat that a silent node held up, the next node is asked at once.
                now_s = clock()
                next_s = now_s + self._every_s
                with self._lock:
                    jobs = list(self._jobs.values())
                # When each was last extended, or first seen here.
                heard_s = {job: heard_s.get(job, now_s) for job in jobs}
                for start in range(0, len(jobs), _ITEMS_MAX):
                    some = jobs[start : start + _ITEMS_MAX]
                    asked_s, extended = clock(), await self._extend(client, some)
                    for job in some:
                        if job in extended:
                            heard_s[job] = asked_s
                        elif heard_s[job] + self._lease_s <= clock():
                            self._worker.call_soon_threadsafe(job.stop, LOST)
        await client.close()

    async def _extend(self, client: Cluster, jobs: list[Job]) -> set[Job]:
        """Answers those that were extended."""
        leases = [{"id": job.id, "lease_token": job.token, "lease_ms": int(self._lease_s * 1000)} for job in jobs]
        try:
            answer = await client.call(
                "POST", "/api/v1/jobs/extend", json.dumps({"leases": leases}), call_s=self._lease_s / 3
            )
            for job, result in zip(jobs, answer["results"], strict=True):
                if (why := _why(result)) is not None:
                    self._worker.call_soon_threadsafe(job.stop, why)
            return {job for job, result in zip(jobs, answer["results"], strict=True) if result["ok"]}
        except BravoError as error:
            log.warning("%d leases are not extended: %s", len(jobs), error)
        except Exception:
            # The next beat is needed all the same.
            log.exception("%d leases are not extended", len(jobs))
        return set()


def _why(result: dict[str, Any]) -> str | None:
    """Why a function is to stop, by what became of its lease."""
    if result["ok"]:
        return CANCELLED if result.get("cancel_requested") else None
    return LOST if result["code"] in ("lease_lost", "not_found") else None

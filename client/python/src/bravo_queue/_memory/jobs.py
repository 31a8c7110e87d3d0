"""The life of jobs: they are enqueued, leased, and end."""

from collections.abc import Callable, Iterator

from .._errors import BravoError
from .job import WORKFLOWS, Job, Json, time_ms, time_text

_ATTEMPTS = 5
_BACKOFF_MS, _BACKOFF_MAX_MS = 1_000, 300_000


class Jobs:
    """All jobs, and the time."""

    def __init__(self, now_ms: int, changed: Callable[[], None]) -> None:
        self.now_ms = now_ms
        self.changed = changed
        self._jobs: dict[str, Job] = {}

    def __iter__(self) -> Iterator[Job]:
        return iter(list(self._jobs.values()))

    def get(self, id: str) -> Job:
        """The job of this id."""
        if (job := self._jobs.get(id)) is None:
            raise BravoError("not_found", f"there is no job {id}")
        return job

    def leased(self, item: Json) -> Job:
        """The job whose lease an item names."""
        job = self.get(item["id"])
        if job.state != "leased" or job.token != item["lease_token"]:
            raise BravoError("lease_lost", f"the lease of job {job.id} is lost")
        return job

    def enqueue(self, fields: Json, parent: Job | None = None) -> Json:
        """Takes in a job."""
        unique = fields.get("unique_key")
        for other in self._jobs.values() if unique else ():
            holds = not other.is_over or other.fields.get("unique_while_kept")
            if holds and (other.fields["queue"], other.fields.get("unique_key")) == (fields["queue"], unique):
                return {"id": other.id, "state": other.state, "duplicate": True}
        run_at_ms = time_ms(fields["run_at"]) if fields.get("run_at") else self.now_ms + (fields.get("delay_ms") or 0)
        number = len(self._jobs) + 1
        job = Job(f"j0-{number}", number, fields, run_at_ms, fields.get("max_attempts") or _ATTEMPTS, parent=parent)
        self._jobs[job.id] = job
        self.wait_until(job, run_at_ms)
        return {"id": job.id, "state": job.state, "duplicate": False}

    def wait_until(self, job: Job, at_ms: int) -> None:
        """Puts a job back in its queue."""
        job.run_at_ms = at_ms
        job.state = "ready" if at_ms <= self.now_ms else "scheduled"
        self.changed()

    def take(self, queue: str, asked: Json) -> list[Json]:
        """Leases the next jobs of a queue."""
        ready = [job for job in self._jobs.values() if job.state == "ready" and job.fields["queue"] == queue]
        ready.sort(key=lambda job: (-job.fields.get("priority", 4), job.number))
        return [
            self._lease(job, asked) for job in [job for job in ready if self._has_turn(job)][: asked.get("max") or 1]
        ]

    def extend(self, item: Json) -> Json:
        """Prolongs a lease."""
        job = self.leased(item)
        job.lease_end_ms = self.now_ms + (item.get("lease_ms") or job.lease_ms)
        return {"cancel_requested": job.is_cancel_requested, "lease_expires_at": time_text(job.lease_end_ms)}

    def ack(self, item: Json) -> Json:
        """Ends a lease with success."""
        job = self.leased(item)
        job.result = {name: value for name, value in item.items() if name in ("result", "result_base64")}
        self.end(job, "succeeded")
        return {}

    def nack(self, item: Json) -> Json:
        """Ends a lease without success."""
        job = self.leased(item)
        job.error = item.get("error")
        pause_ms = item.get("retry_in_ms")
        if item.get("dead") and not job.is_cancel_requested:
            self.end(job, "dead")
        elif item.get("release"):
            job.max_attempts += 1
            self.fail(job, pause_ms or 0, has_lost_worker=True)
        else:
            self.fail(job, min(_BACKOFF_MS * 2 ** (job.attempt - 1), _BACKOFF_MAX_MS) if pause_ms is None else pause_ms)
        return {}

    def fail(self, job: Job, pause_ms: int, has_lost_worker: bool = False) -> None:
        """The next attempt comes after a pause, if there is one."""
        if job.is_cancel_requested and not (has_lost_worker and job.cleans_up and job.attempt < job.max_attempts):
            self.end(job, "cancelled")
        elif job.attempt >= job.max_attempts:
            self.end(job, "dead")
        else:
            self.wait_until(job, self.now_ms + pause_ms)

    def end(self, job: Job, state: str) -> None:
        """A job is over, which its parent hears."""
        job.state = state
        job.waits.clear()
        if job.parent is not None and not job.parent.is_over:
            self._tell_parent(job, job.parent)
        if state == "cancelled":
            for child in job.children.values():
                if not child.is_detached:
                    self.cancel(child)
        self.changed()

    def cancel(self, job: Job) -> None:
        """Ends a job that waits, and asks the worker of another one to stop."""
        if job.state == "leased" or (job.cleans_up and not job.is_over):
            job.is_cancel_requested = True
            if job.state in ("parked", "scheduled"):
                self.wait_until(job, self.now_ms)
        elif not job.is_over:
            self.end(job, "cancelled")

    def retry(self, job: Job, from_key: str | None) -> None:
        """Puts back a job that is over. Its journal stays, but for an entry and those after it."""
        if job.state not in ("dead", "cancelled"):
            raise BravoError("conflict", f"the job is {job.state}")
        if from_key is not None:
            if (entry := job.journal.get(from_key)) is None:
                raise BravoError("not_found", f"the journal has no entry {from_key!r}")
            forgotten = {key for key, other in job.journal.items() if other["number"] >= entry["number"]}
            job.journal = {key: other for key, other in job.journal.items() if key not in forgotten}
            # A child that came later, or whose end is forgotten, is made anew.
            kept = {key: child for key, child in job.children.items() if child.after < entry["number"]}
            job.children = {key: child for key, child in kept.items() if key not in forgotten}
        job.max_attempts = job.attempt + (job.fields.get("max_attempts") or _ATTEMPTS)
        job.is_cancel_requested = False
        self.wait_until(job, self.now_ms)

    def next_ms(self) -> int | None:
        """When something happens by itself."""
        times = [job.run_at_ms for job in self if job.state == "scheduled"]
        times += [job.lease_end_ms for job in self if job.state == "leased"]
        parked = [job for job in self if job.state == "parked"]
        times += [wait.end_ms for job in parked for wait in job.waits.values() if wait.end_ms is not None]
        return min(times, default=None)

    def pass_to(self, now_ms: int) -> None:
        """Time goes on, and what was to happen until then does."""
        self.now_ms = max(self.now_ms, now_ms)
        for job in self:
            if job.state == "leased" and job.lease_end_ms <= self.now_ms:
                job.error = "lease_expired"
                job.max_attempts += job.has_got_on
                self.fail(job, 0, has_lost_worker=True)
            elif job.state == "scheduled" and job.run_at_ms <= self.now_ms:
                self.wait_until(job, job.run_at_ms)
            elif job.state == "parked":
                self._end_waits(job)

    def _end_waits(self, job: Job) -> None:
        over = [
            (key, wait) for key, wait in job.waits.items() if wait.end_ms is not None and wait.end_ms <= self.now_ms
        ]
        for key, wait in over:
            job.write(key, self.now_ms, **({"timed_out": True} if "signal" in wait.fields else {"value": None}))
        if over:
            self.wake(job)

    def wake(self, job: Job) -> None:
        """Something came that a parked run waits for. Its other waits last until it is parked again without them."""
        if job.state == "parked":
            self.wait_until(job, self.now_ms)

    def _tell_parent(self, job: Job, parent: Job) -> None:
        if job.state == "succeeded":
            raw = job.result.get("result_base64")
            end = {"value": job.result.get("result")} if raw is None else {"value_base64": raw}
        else:
            end = {"error": {"code": job.status, "detail": job.error}}
        parent.write(job.parent_key, self.now_ms, **end)
        if job.parent_key in parent.waits:
            self.wake(parent)

    def _lease(self, job: Job, asked: Json) -> Json:
        job.state, job.has_got_on = "leased", False
        job.attempt += 1
        job.token += 1
        job.worker = asked.get("worker_id")
        job.lease_ms = asked.get("lease_ms") or 30_000
        job.lease_end_ms = self.now_ms + job.lease_ms
        fields = ("id", "queue", "project_id", "attempt", "max_attempts", "metadata", "error")
        leased = {name: value for name, value in job.shown().items() if name in fields}
        leased |= {name: job.fields[name] for name in ("payload", "payload_base64") if name in job.fields}
        leased |= {"lease_token": job.token, "lease_expires_at": time_text(job.lease_end_ms)}
        if job.fields["queue"] == WORKFLOWS:
            leased["workflow_id"] = job.id
        if job.journal:
            leased["journal"] = {"entries": list(job.journal.values()), "next": None}
        return leased

    def _has_turn(self, job: Job) -> bool:
        """Jobs of one order key go one after the other."""
        return all(other.is_over or other.number >= job.number for other in self._alike(job.fields, "order_key"))

    def _alike(self, fields: Json, name: str) -> list[Job]:
        """Jobs of the same queue with the same key, if there is one."""
        if (key := fields.get(name)) is None:
            return []
        return [job for job in self if (job.fields["queue"], job.fields.get(name)) == (fields["queue"], key)]

"""Plays scripts of `tests/runs`, which a page there describes."""

import json
import uuid
from collections.abc import Awaitable, Callable
from typing import Any

from bravo_queue import BravoError
from bravo_queue._cluster import Cluster

Call = dict[str, Any]
JOBS = "/api/v1/jobs"
WAIT_MS = 20_000
LISTS = {"write": ("journal", "journals"), "ack": ("ack", "acks"), "nack": ("nack", "nacks")}
LISTS |= {"park": ("park", "parks"), "extend": ("extend", "leases")}


class Player:
    """One script's jobs and leases, by their names. `pass_time` lets milliseconds pass."""

    def __init__(self, cluster: Cluster, pass_time: Callable[[int], Awaitable[None]]) -> None:
        self._cluster, self._pass_time = cluster, pass_time
        self._queues: dict[str, str] = {}
        self._jobs: dict[str, str] = {}
        self._leases: dict[str, Call] = {}

    async def play(self, script: list[Call]) -> None:
        """Makes the calls, and holds the answers to what the script says."""
        for place, call in enumerate(script):
            try:
                answer = await self._made(dict(call))
                assert "refused" not in call, answer
                if "answer" in call:
                    compare(call["answer"], answer)
            except BravoError as error:
                assert error.code == call.get("refused"), f"call {place + 1}, {call}: {error}"
            except AssertionError as error:
                raise AssertionError(f"call {place + 1}, {call}: {error}") from None

    async def _made(self, call: Call) -> Any:
        for name in ("answer", "refused"):
            call.pop(name, None)
        what, subject = next(iter(call.items()))
        del call[what]
        if what in LISTS:
            return await self._item(*LISTS[what], self._leases[subject] | call)
        return await getattr(self, f"_{what}")(subject, call)

    async def _item(self, path: str, name: str, item: Call) -> Any:
        (result,) = (await self._post(f"/{path}", {name: [item]}))["results"]
        if not result["ok"]:
            raise BravoError(result["code"], "")
        return result

    async def _post(self, path: str, body: Any) -> Any:
        return await self._cluster.call("POST", JOBS + path, json.dumps(body))

    def _new(self, job: str) -> Call:
        self._queues[job] = f"runs-{uuid.uuid4().hex}"
        return {"queue": self._queues[job]}

    async def _enqueue(self, job: str, call: Call) -> Any:
        self._queues[job] = self._queues[call["beside"]] if "beside" in call else self._new(job)["queue"]
        answer = await self._post("", {"jobs": [{"queue": self._queues[job]} | call.get("fields", {})]})
        return self._name(job, answer["jobs"][0]["id"])

    def _name(self, job: str, id: str) -> Call:
        """Gives a job its name, and says whether it has had one."""
        answer = {"duplicate": id in self._jobs.values()}
        self._jobs[job] = id
        return answer

    async def _workflow(self, lease: str, call: Call) -> Any:
        held, job = self._leases[lease], call["as"]
        workflow = {"name": "script", "tasks": [{"id": "task"} | self._new(job)]}
        child = {"lease_token": held["lease_token"], "key": call["key"], "workflow": workflow}
        id = (await self._post(f"/{held['id']}/workflows", child))["id"]
        if id.startswith("j"):
            # In memory a job stands for it.
            self._queues[job] = (await self._cluster.call("GET", f"{JOBS}/{id}"))["queue"]
        return self._name(job, id)

    async def _link(self, job: str, call: Call) -> Any:
        of = f"signals/{call.pop('name')}" if "name" in call else "stream"
        return {"expires": (await self._post(f"/{self._jobs[job]}/{of}/link", call)).get("expires_at") is not None}

    async def _leased(self, job: str, fields: Call, wait_ms: int) -> list[Call]:
        path = f"/api/v1/queues/{self._queues[job]}/lease"
        asked = {"worker_id": "player", "wait_ms": wait_ms} | fields
        jobs: list[Call] = (await self._cluster.call("POST", path, json.dumps(asked), wait_s=wait_ms / 1000))["jobs"]
        return jobs

    async def _lease(self, job: str, call: Call) -> None:
        fields = {"lease_ms": call.get("lease_ms", 30_000)}
        found = await self._leased(job, fields, WAIT_MS)
        assert found, f"no worker gets {job}"
        (leased,) = found
        self._leases[call["as"]] = {"id": leased["id"], "lease_token": leased["lease_token"]}
        if "journal" in call:
            compare(call["journal"], (leased.get("journal") or {"entries": []})["entries"])

    async def _unready(self, job: str, _: Call) -> None:
        assert not await self._leased(job, {}, 0)

    async def _children(self, lease: str, call: Call) -> Any:
        jobs, names = [], []
        for job in call["jobs"]:
            names.append(job["as"])
            own = self._new(job["as"]) | job.get("job", {})
            jobs.append({name: value for name, value in job.items() if name != "as"} | {"job": own})
        held = self._leases[lease]
        answer = await self._post(f"/{held['id']}/children", {"lease_token": held["lease_token"], "jobs": jobs})
        for name, job in zip(names, answer["jobs"], strict=True):
            self._queues[name] = (await self._cluster.call("GET", f"{JOBS}/{job['id']}"))["queue"]
            self._jobs[name] = job["id"]
        return answer

    async def _signal(self, job: str, call: Call) -> Any:
        return await self._post(f"/{self._jobs[job]}/signals/{call['name']}", call["value"])

    async def _cancel(self, job: str, _: Call) -> Any:
        return await self._cluster.call("POST", f"{JOBS}/{self._jobs[job]}/cancel")

    async def _retry(self, job: str, call: Call) -> Any:
        return await self._cluster.call("POST", f"{JOBS}/{self._jobs[job]}/retry", json.dumps(call) if call else None)

    async def _read(self, job: str, _: Call) -> Any:
        return await self._cluster.call("GET", f"{JOBS}/{self._jobs[job]}?wait_ms={WAIT_MS}", wait_s=WAIT_MS / 1000)

    async def _entries(self, job: str, call: Call) -> Any:
        query = "&".join(f"{name}={value}" for name, value in call.items())
        return await self._cluster.call("GET", f"{JOBS}/{self._jobs[job]}/journal?{query}")

    async def _questions(self, job: str, _: Call) -> Any:
        questions = (await self._cluster.call("GET", "/api/v1/questions"))["questions"]
        return [question for question in questions if question["job_id"] == self._jobs[job]]

    async def _emit(self, lease: str, call: Call) -> Any:
        held = self._leases[lease]
        return await self._post(f"/{held['id']}/stream", {"lease_token": held["lease_token"]} | call)

    async def _stream(self, job: str, _: Call) -> Any:
        return [[kind, data] async for kind, data in self._cluster.events(f"{JOBS}/{self._jobs[job]}/stream")]

    async def _pass_ms(self, ms: int, _: Call) -> None:
        await self._pass_time(ms)


def compare(expected: Any, found: Any) -> None:
    """Whether all is there that is expected. What is null may be absent."""
    if isinstance(expected, dict) and isinstance(found, dict):
        for name, value in expected.items():
            compare(value, found.get(name))
    elif isinstance(expected, list) and isinstance(found, list):
        assert len(expected) == len(found), f"{found} is not {expected}"
        for one, other in zip(expected, found, strict=True):
            compare(one, other)
    else:
        assert expected == found, f"{found!r} is not {expected!r}"

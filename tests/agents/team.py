"""The agent of one language: its project, its worker and its model."""

import os
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import Any

from nodes import BIN, Nodes, until
from provider import Provider, answer_to

HERE = Path(__file__).parent
TYPESCRIPT = os.environ.get("BRAVO_AGENTS_TYPESCRIPT")
"""The folder of the agents, with the library installed; none where there is no Node."""
LANGUAGES = ["python", "rust", *(["typescript"] if TYPESCRIPT else [])]


def prompts(topic: str, *, is_checked: bool = False) -> list[str]:
    """What a run that publishes asks the model, in order. The last answer is its result."""
    steps = [f"plan {topic}", f"research {topic}"]
    steps.append(f"draft {answer_to(steps[0])}{answer_to(steps[1])}")
    if is_checked:
        steps.append(f"check {answer_to(steps[-1])}")
    return [*steps, *(f"write {topic} {part}" for part in range(20)), f"publish 20 parts of {answer_to(steps[-1])}"]


class Team:
    """Its key is for a project of its own, so that the workers of all languages share queues and not runs."""

    def __init__(self, nodes: Nodes, language: str) -> None:
        self.language = language
        self.provider = Provider()
        self._nodes = nodes
        self._key = nodes.make_key(language)
        self._worker: subprocess.Popen[bytes] | None = None
        self._journaled: list[set[str]] = []
        """For each worker, the answers that journals had before it was started."""

    def deploy(self, version: str = "agent") -> None:
        """Starts a worker of `agent` or `changed`, after it has killed the one before."""
        self.kill()
        self._journaled.append(self._answers_in_journals())
        command = {
            "python": [sys.executable, f"{HERE}/python/worker.py", version],
            "rust": [f"{BIN}/examples/proof_{version}"],
            "typescript": ["node", f"{TYPESCRIPT}/{version}.ts"],
        }[self.language]
        environment = os.environ | {
            "BRAVO_SERVER": ",".join(self._nodes.urls.values()),
            "BRAVO_API_KEY": self._key,
            "MODEL_URL": f"{self.provider.url}/{len(self._journaled)}",
            "PYTHONPATH": str(HERE.parents[1] / "client/python/src"),
        }
        with open(self._nodes.folder / f"{self.language}.log", "ab") as log:
            self._worker = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def kill(self) -> None:
        """Sends SIGKILL to the worker."""
        worker, self._worker = self._worker, None
        if worker is not None:
            ended = worker.poll()
            worker.kill()
            worker.wait()
            self.provider.drop(len(self._journaled))
            assert ended is None, f"the worker in {self.language} has ended by itself"

    def start(self, topic: str) -> str:
        """The id of a new run."""
        job = {"queue": "report", "payload": [topic], "project_id": self.language, "max_attempts": 1_000}
        return str(self._nodes.call("POST", "/jobs", {"jobs": [job]})["jobs"][0]["id"])

    def await_question(self, run: str) -> None:
        """Returns when the run waits for its answer."""

        def asks() -> bool:
            questions = self._nodes.call("GET", f"/questions?project_id={self.language}")["questions"]
            return any(question["job_id"] == run for question in questions)

        until(f"the question of {run} in {self.language}", asks)

    def answer(self, run: str) -> None:
        """Lets the run publish."""
        self._nodes.call("POST", f"/jobs/{run}/signals/publish", True)

    def result(self, run: str) -> Any:
        """What the run returned; none while it goes on."""
        job = self._nodes.call("GET", f"/jobs/{run}")
        assert job["state"] not in ("dead", "cancelled"), job
        return job["result"]

    def check(self, run: str, topic: str, paid: list[str], result: str | None = None) -> None:
        """Waits for the run's end. Each of these prompts was paid for once, and no other."""
        found = until(f"the end of {run} in {self.language}", lambda: self.result(run))
        assert found == (result or answer_to(paid[-1])), self.language
        assert self.provider.effects(topic) == Counter(paid), self.language
        calls = self.provider.calls()
        keys = Counter(prompt for prompt, _ in {(call.prompt, call.key) for call in calls})
        assert set(keys.values()) == {1}, f"a step in {self.language} had several ids: {keys}"
        # A worker that loses its lease may still make a call whose step another lease has finished meanwhile. But
        # nothing excuses a call of a step that was in the journal before the worker was started.
        again = [call for call in calls if answer_to(call.prompt) in self._journaled[call.worker - 1]]
        assert not again, f"finished steps were called again in {self.language}"

    def journaled(self, steps: list[str]) -> bool:
        """Whether journals had these steps when the present worker was started."""
        return {answer_to(prompt) for prompt in steps} <= self._journaled[-1]

    def close(self) -> None:
        """Ends the worker and the model."""
        try:
            self.kill()
        finally:
            self.provider.shutdown()
            self.provider.server_close()

    def _answers_in_journals(self) -> set[str]:
        """Those of runs that are not over, which includes what their children gave them."""
        found = set()
        path = f"/jobs?project_id={self.language}&limit=1000&consistency=linearizable"
        for job in self._nodes.call("GET", path)["jobs"]:
            if job["state"] != "succeeded":
                entries = self._nodes.call("GET", f"/jobs/{job['id']}/journal")["entries"]
                found |= {entry["value"] for entry in entries if isinstance(entry.get("value"), str)}
        return found

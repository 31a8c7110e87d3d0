"""`bravo top` in a real terminal at a real node: each view is read, and each key that acts is seen to have acted.

Needs tmux, and the programs of a build in BRAVO_BIN, or target/debug. Arguments go to unittest.
"""

import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import tempfile
import time
import unittest
import urllib.request
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

TARGET = Path(__file__).resolve().parents[1] / os.environ.get("CARGO_TARGET_DIR", "target")
BUILT = Path(os.environ.get("BRAVO_BIN", TARGET / "debug")).resolve()
PATIENCE_S = 90


@unittest.skipUnless(shutil.which("tmux"), "it needs tmux")
class Top(unittest.TestCase):
    """Each test has a node of its own, so the first row of a list is the one that it made."""

    def setUp(self) -> None:
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            port = free.getsockname()[1]
        self.url = f"http://127.0.0.1:{port}"
        command = [str(BUILT / "bravod"), "dev", f"--port={port}", f"--data-dir={self.folder / 'data'}"]
        settings = {"RUST_LOG": "error", "BRAVO_CLUSTER__PARTITIONS": "1", "BRAVO_SCALING__TICK_MS": "1000"}
        node = subprocess.Popen(command, env=settings, stdout=subprocess.DEVNULL)
        self.addCleanup(node.wait)
        self.addCleanup(node.kill)
        self.until(self.is_ready, lambda: "the node is not ready")
        # The shell stays, to show what is left of its terminal.
        # Modes are compared by name: an input speed that equals that of the output has two codes.
        top = shlex.join([str(BUILT / "bravo"), "--server", self.url, "top"])
        shell = f'echo before; modes=$(stty -a); {top}; echo "status $?"; [ "$modes" = "$(stty -a)" ] && echo same; cat'
        self.tmux("new-session", "-d", "-x", "80", "-y", "24", "sh", "-c", shell)
        self.addCleanup(self.tmux, "kill-server")
        self.shows("1 Cluster")

    def is_ready(self) -> bool:
        try:
            with urllib.request.urlopen(f"{self.url}/ready", timeout=PATIENCE_S):
                return True
        except OSError:
            return False

    def until(self, holds: Callable[[], object], otherwise: Callable[[], str]) -> None:
        end = time.monotonic() + PATIENCE_S
        while not holds():
            if time.monotonic() > end:
                self.fail(otherwise())
            time.sleep(0.1)

    def call(self, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(
            f"{self.url}/api/v1{path}", data, {"content-type": "application/json"}, method=method
        )
        with urllib.request.urlopen(request, timeout=PATIENCE_S) as answer:
            return json.loads(answer.read() or "null")

    def lease(self, queue: str) -> dict[str, Any]:
        body = {"worker_id": "ada", "max": 1, "wait_ms": 20_000, "lease_ms": 600_000}
        [job] = self.call("POST", f"/queues/{queue}/lease", body)["jobs"]
        return {"id": job["id"], "lease_token": job["lease_token"]}

    def kill(self, lease: dict[str, Any], error: str) -> None:
        self.call("POST", "/jobs/nack", {"nacks": [{**lease, "error": error, "dead": True}]})

    def tmux(self, *words: str) -> str:
        command = ["tmux", "-u", "-f", os.devnull, "-S", str(self.folder / "tmux"), *words]
        return subprocess.run(command, check=True, capture_output=True, encoding="utf-8").stdout

    def screen(self) -> str:
        return self.tmux("capture-pane", "-p")

    def shows(self, pattern: str) -> None:
        self.until(lambda: re.search(pattern, self.screen()), lambda: f"no {pattern!r} in\n{self.screen()}")

    def press(self, key: str, then: str) -> None:
        self.tmux("send-keys", key)
        self.shows(then)

    def choose(self, name: str) -> None:
        """Goes down to the row that begins with a name."""
        self.shows(rf"\n {name} ")
        rows = [line for line in self.screen().splitlines()[2:] if re.match(r"[ >][a-z0-9]", line)]
        self.tmux("send-keys", "Home", *["Down"] * [row.split()[0] for row in rows].index(name))
        self.shows(rf"\n>{name} ")

    def act(self, offered: str, told: str, asked: str = "") -> None:
        """Presses a key once the last line offers it, and says yes to its question."""
        self.shows(rf"(^|\s){offered}\b")
        self.press(offered[0], asked or told)
        if asked:
            self.press("y", told)

    def has(self, path: str, **fields: object) -> None:
        found = self.call("GET", f"{path}?consistency=linearizable")
        self.assertEqual({name: found[name] for name in fields}, fields)

    def test_the_cluster_is_followed_and_the_terminal_is_given_back(self) -> None:
        self.call("POST", "/jobs", {"queue": "letters"})
        self.lease("letters")
        self.shows(r"(?s)letters.*ada")
        self.press("?", "redrive dead jobs")
        self.press("Space", "q quit")
        self.press("q", r"^before\nstatus 0\nsame\n")

    def test_a_queue_is_paused_drained_redriven_and_purged(self) -> None:
        self.call("POST", "/jobs", {"queue": "letters"})
        self.kill(self.lease("letters"), "no stamp")
        self.press("2", r"(?s)Queues: 1.*R redrive")
        self.press("Enter", "no stamp")
        self.act("p pause", "Queue letters is paused")
        self.act("d drain", "is paused, draining", asked="Refuse new jobs")
        self.has("/queues/letters", paused=True, draining=True, dead=1)
        self.act("u resume", "Queue letters is open")
        self.act("R redrive", "put back: 1", asked="Run all dead jobs")
        self.shows("X purge")
        self.press("X", "for good")
        self.press("n", "q quit")
        self.has("/queues/letters", paused=False, draining=False, dead=0, ready=1)
        self.act("X purge", "deleted: 1", asked="for good")
        self.has("/queues/letters", ready=0)

    def test_a_workflow_is_paused_rejected_retried_approved_and_cancelled(self) -> None:
        tasks = [{"id": "check", "approval": True}, {"id": "send", "queue": "post", "depends_on": ["check"]}]
        path = "/workflows/" + self.call("POST", "/workflows", {"name": "Parcel", "tasks": tasks})["id"]
        self.press("3", "Parcel")
        self.act("p pause", r"Workflow \S+: paused")
        self.has(path, status="paused")
        self.act("u resume", r"Workflow \S+: running")
        self.press("Enter", "waits for approval")
        self.choose("check")
        self.act("x reject", "Task check is rejected", asked="Reject task check")
        self.shows("failed, 0/2")
        self.act("r retry", r"Workflow \S+: running")
        self.act("a approve", "Task check is approved", asked="Approve task check")
        self.has(f"{path}/tasks/check", state="succeeded")
        self.act("c cancel", "Cancel accepted", asked="and its jobs")
        self.shows("cancelled, 1/2")
        self.act("s retry from here", "waits for approval", asked="Repeat task check")
        self.has(path, status="running")

    def test_a_run_is_answered_retried_from_a_step_and_cancelled(self) -> None:
        self.call("POST", "/jobs", {"queue": "essays"})
        lease = self.lease("essays")
        path = f"/jobs/{lease['id']}"
        self.call("POST", "/jobs/journal", {"journals": [{**lease, "entries": [{"key": "plan", "value": "short"}]}]})
        wait = {"key": "length", "signal": "length", "question": {"title": "How many words?"}}
        self.call("POST", "/jobs/park", {"parks": [{**lease, "waits": [wait]}]})
        self.press("5", "How many words")
        self.press("4", "it waits for the answer")
        self.press("Enter", r"(?s)How many words.*plan.*short")
        self.act("a answer", "as JSON")
        self.press("300", "300_")
        self.press("Enter", "Answered")
        self.assertEqual([entry["value"] for entry in self.call("GET", f"{path}/journal")["entries"]], ["short", 300])
        self.kill(self.lease("essays"), "out of ink")
        self.shows("out of ink")
        self.choose("plan")
        self.act("s retry from here", r"j\S+ is ready", asked="Forget step plan")
        self.assertEqual(self.call("GET", f"{path}/journal")["entries"], [])
        self.act("c cancel", "is cancelled", asked=r"Cancel j\S+\?")
        self.act("r retry", r"j\S+ is ready")
        self.has(path, state="ready")

    def test_the_question_of_a_run_is_found_behind_a_thousand_older_ones(self) -> None:
        for queue in ("essays", "polls"):
            self.call("POST", "/jobs", {"queue": queue})
        for queue, count in (("polls", 1_000), ("essays", 1)):
            waits = [{"key": f"q{n}", "signal": f"q{n}", "question": {"title": f"More {queue}?"}} for n in range(count)]
            self.call("POST", "/jobs/park", {"parks": [{**self.lease(queue), "waits": waits}]})
        self.press("4", r"(?s)(it waits for the answer.*){2}")
        self.press("Enter", "More essays")

    def test_a_pool_has_its_forecast_and_an_event_is_withdrawn(self) -> None:
        self.call("PUT", "/scaling/agents", {"min": 2, "max": 9})
        self.call("PUT", "/scaling/agents/history", {"arrivals": [5] * 600, "tick_ms": 1_000, "service_ms": 300})
        begins, ends = ((datetime.now(timezone.utc) + timedelta(hours=hours)).isoformat() for hours in (1, 2))
        self.call("PUT", "/scaling/agents/events/sale", {"from": begins, "until": ends, "factor": 3})
        self.press("6", r"(?s)agents +\w+ +2-9.*sale")
        self.press("Enter", r"(?s)Pool agents.*LOAD P90.*sale")
        self.tmux("send-keys", "End")
        self.act("w withdraw", "is withdrawn", asked="Withdraw event sale")
        self.assertEqual(self.call("GET", "/scaling/agents/events")["events"], [])


if __name__ == "__main__":
    unittest.main()

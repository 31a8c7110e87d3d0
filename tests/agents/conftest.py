"""Each test has a cluster of its own, with the agents of all languages."""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from nodes import Nodes
from team import LANGUAGES, Team

# Runs lose many more leases here than the usual five attempts allow, and are to come back at once.
QUEUE = {"max_attempts": 1_000, "backoff": {"initial_ms": 10, "max_ms": 10}, "retention_ms": 30 * 86_400_000}


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[Nodes]:
    with closing(Nodes(tmp_path)) as nodes:
        try:
            nodes.start()
            for queue in ("report", "section"):
                nodes.call("PUT", f"/queues/{queue}", QUEUE)
            yield nodes
        finally:
            # Pytest shows this if the test has failed.
            for log in sorted(tmp_path.glob("*.log")):
                print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-30:], sep="\n")


@pytest.fixture
def teams(nodes: Nodes) -> Iterator[list[Team]]:
    with ExitStack() as stack:
        yield [stack.enter_context(closing(Team(nodes, language))) for language in LANGUAGES]

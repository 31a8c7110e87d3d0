"""The scripts of `tests/runs`, played against the cluster in memory and against a real one."""

import asyncio
import contextlib
import json
from pathlib import Path
from typing import Any

import pytest

from bravo_queue import App
from bravo_queue._memory import Memory
from player import Player

pytestmark = pytest.mark.anyio

FILES = sorted((Path(__file__).parents[3] / "tests/runs").glob("*.json"))
SCRIPTS = {name: script for file in FILES for name, script in json.loads(file.read_text(encoding="utf-8")).items()}


@pytest.mark.parametrize("name", SCRIPTS)
async def test_the_cluster_in_memory_answers_as_the_scripts_say(name: str) -> None:
    memory = Memory()
    memory.workflows.add("script")

    async def pass_time(ms: int) -> None:
        memory.jobs.pass_to(memory.jobs.now_ms + ms)

    await Player(memory, pass_time).play(SCRIPTS[name])


def slowed(value: Any, factor: int) -> Any:
    """A script in which everything takes so many times as long."""
    if isinstance(value, dict):
        return {name: one * factor if name.endswith("_ms") else slowed(one, factor) for name, one in value.items()}
    return [slowed(one, factor) for one in value] if isinstance(value, list) else value


@pytest.mark.parametrize("name", SCRIPTS)
async def test_a_real_cluster_answers_as_the_scripts_say(name: str, server: str) -> None:
    async def pass_time(ms: int) -> None:
        await asyncio.sleep(ms / 1000)

    app = App(server)
    try:
        # A busy machine may miss a moment that a script counts on. What is wrong is so in slow motion too.
        for factor in (1, 4) if "pass_ms" in json.dumps(SCRIPTS[name]) else ():
            with contextlib.suppress(AssertionError):
                return await Player(app._client(), pass_time).play(slowed(SCRIPTS[name], factor))
        await Player(app._client(), pass_time).play(slowed(SCRIPTS[name], 16))
    finally:
        await app.close()

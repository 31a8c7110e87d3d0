"""The same agent in three languages, on three nodes: whatever happens, each step is paid for once.

Nothing here judges speed. Tests wait for what is to come, and the model holds calls so that a fault meets its step.
"""

import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from nodes import Nodes, until
from team import HERE, Team, prompts

BEFORE_QUESTION = 3
"""So many steps come before the agent asks."""


def at_once(teams: list[Team], play: Callable[[Team], None]) -> None:
    with ThreadPoolExecutor(len(teams)) as threads:
        list(threads.map(play, teams))


@pytest.mark.parametrize("file", ["python/agent.py", "typescript/agent.ts", "rust/agent.rs"])
def test_an_agent_has_at_most_35_lines(file: str) -> None:
    assert len((HERE / file).read_text().splitlines()) <= 35


def test_a_worker_is_killed_at_every_step_in_turn(teams: list[Team]) -> None:
    def play(team: Team) -> None:
        steps, killed_at = prompts("tea"), set[str]()

        def kill_at(part: list[str]) -> None:
            while not killed_at.issuperset(part):
                until(f"a new step in {team.language}", team.provider.held)
                if len(part) > 1:
                    # Steps that are under way together may share a kill, which saves the time of many leases.
                    time.sleep(0.3)
                held = team.provider.held()
                team.kill()
                assert not team.provider.effects("tea").keys() & held
                killed_at.update(held)
                team.deploy()

        team.provider.hold(lambda prompt: prompt not in killed_at)
        team.deploy()
        run = team.start("tea")
        for step in steps[:BEFORE_QUESTION]:
            kill_at([step])
        team.await_question(run)
        team.deploy()
        team.answer(run)
        kill_at(steps[BEFORE_QUESTION:-1])
        kill_at(steps[-1:])
        assert killed_at == set(steps) and team.journaled(steps[:-1])
        team.check(run, "tea", steps)

    at_once(teams, play)


def test_a_leader_is_killed_while_steps_are_under_way(nodes: Nodes, teams: list[Team]) -> None:
    def kill_leader_at(step: str) -> None:
        """The step ends at once after the kill, so its entry is on its way while there is no leader."""
        for team in teams:
            until(f"{step} in {team.language}", team.provider.held)
        nodes.kill(nodes.leader())
        for team in teams:
            team.provider.hold(lambda _: False)

    steps = prompts("tea")
    for team in teams:
        team.provider.hold(lambda prompt: prompt == "research tea")
        team.deploy()
    runs = {team: team.start("tea") for team in teams}
    kill_leader_at("the research")
    for team, run in runs.items():
        team.await_question(run)
    nodes.start()
    for team, run in runs.items():
        team.provider.hold(lambda prompt: prompt == "write tea 10")
        team.deploy()
        assert team.journaled(steps[:BEFORE_QUESTION])
        team.answer(run)
    kill_leader_at("a section")
    for team, run in runs.items():
        team.check(run, "tea", steps)


def test_the_code_is_changed_while_runs_wait(teams: list[Team]) -> None:
    def play(team: Team) -> None:
        team.deploy()
        runs = {topic: team.start(topic) for topic in ("tea", "rice")}
        for run in runs.values():
            team.await_question(run)
        team.deploy("changed")
        for topic, run in runs.items():
            assert team.journaled(prompts(topic)[:BEFORE_QUESTION])
            team.answer(run)
        for topic, run in runs.items():
            team.check(run, topic, prompts(topic, is_checked=True))

    at_once(teams, play)


def test_a_week_is_skipped(nodes: Nodes, teams: list[Team]) -> None:
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if library is None and os.environ.get("BRAVO_NO_ROOT") == "1":
        pytest.skip("it needs libfaketime")
    assert library is not None, "it needs libfaketime, which tests/setup.sh installs; BRAVO_NO_ROOT=1 leaves it out"

    def skip_to(day: int) -> None:
        """A cluster that runs lets no clock jump, and one that starts goes by the clocks of most nodes."""
        for team in teams:
            team.kill()
        nodes.kill()
        clock = {"LD_PRELOAD": str(library), "FAKETIME": f"+{day}d", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
        nodes.start(os.environ | clock)
        for team in teams:
            team.deploy()

    for team in teams:
        team.deploy()
    answered = {team: team.start("tea") for team in teams}
    forgotten = {team: team.start("rice") for team in teams}
    for team, run in [*answered.items(), *forgotten.items()]:
        team.await_question(run)
    skip_to(6)
    for team, run in answered.items():
        assert team.journaled(prompts("tea")[:BEFORE_QUESTION] + prompts("rice")[:BEFORE_QUESTION])
        team.answer(run)
    for team, run in answered.items():
        team.check(run, "tea", prompts("tea"))
        team.await_question(forgotten[team])
    skip_to(8)
    for team, run in forgotten.items():
        team.check(run, "rice", prompts("rice")[:BEFORE_QUESTION], "rejected")

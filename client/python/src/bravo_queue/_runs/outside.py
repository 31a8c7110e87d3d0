"""What a run does to the cluster beside its own tasks, such as signals to other runs. Each such call is a step."""

from __future__ import annotations

import itertools
from collections.abc import Awaitable, Callable
from typing import Any

from .._payload import text_of
from .caught import Owner
from .home import at_home
from .scope import Scope, digest, present

# Each pause leaves an entry in the journal, so they grow: the journal has room for two months of the longest.
_PAUSE_S, _GROWTH, _PAUSE_MAX_S = 0.1, 1.25, 600.0


async def outside(what: str, about: str, call: Callable[[], Awaitable[Any]]) -> Any:
    """The JSON that the call gives. A replay does not repeat it; `about` tells calls of one kind apart."""
    scope = present()
    if scope is None:
        return await call()
    return await as_step(scope, scope.key(f"{what}:{digest(about)}"), f"{what} of {about[:200]}", call)


async def awaited(scope: Scope, id: str, look: Callable[[], Awaitable[Any]]) -> Any:
    """What `look` gives once that is not None. The cluster wakes a run only for its children, so it looks itself."""
    run, key = scope.run, scope.key(f"result:{id}")

    async def look_and_pause() -> Any:
        pause_s = _PAUSE_S
        for count in itertools.count(1):
            pause = f"{key}/~later#{count}"
            if run.look_up(pause, f"a pause for {id}") is None:
                if (found := await look()) is not None:
                    return found
                await run.sleep(pause, pause_s)
            pause_s = min(pause_s * _GROWTH, _PAUSE_MAX_S)
        return None

    return await as_step(scope, key, f"the result of {id}", look_and_pause)


async def as_step(scope: Scope, key: str, label: str, call: Callable[[], Awaitable[Any]]) -> Any:
    """The JSON that the journal has under the key, else that of the call."""
    run = scope.run

    async def work() -> str:
        return await run.journal.packed(key, text_of(await call(), "an answer"))

    async def step(owner: Owner) -> Any:
        return await run.outcome(await run.step(key, label, work, owner))

    return await at_home(run, step)

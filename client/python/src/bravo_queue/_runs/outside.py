"""What a run does to the cluster beside its own tasks, such as signals to other runs. Each such call is a step."""

from __future__ import annotations

import itertools
from collections.abc import Awaitable, Callable
from typing import Any

from .._errors import BravoError
from .._payload import text_of
from .caught import Owner
from .home import at_home
from .scope import Scope, digest, fitted, present

# Each pause leaves an entry in the journal, so they grow: the journal has room for two months of the longest.
_PAUSE_S, _GROWTH, _PAUSE_MAX_S = 0.1, 1.25, 600.0


async def outside(what: str, about: str, call: Callable[[], Awaitable[Any]]) -> Any:
    """The JSON that the call gives. A replay does not repeat it; `about` tells calls of one kind apart."""
    scope = present()
    if scope is None:
        return await call()
    return await as_step(scope, scope.key(f"{what}:{digest(about)}"), f"{what} of {about[:200]}", call)


async def signal_once(about: str, send: Callable[[str | None], Awaitable[Any]]) -> None:
    """The same for a signal, which `send` sends under an idempotency key."""
    scope = present()
    if scope is None:
        await send(None)
        return
    key = scope.key(f"signal:{digest(about)}")

    async def call() -> Any:
        try:
            return await send(await idempotency_key(scope, key))
        except BravoError as error:
            # A large value is another artifact in each attempt. The first one has arrived.
            if error.code != "idempotency_key_reuse":
                raise
        return None

    await as_step(scope, key, f"signal of {about[:200]}", call)


async def idempotency_key(scope: Scope, step: str) -> str:
    """Names the lease under which a step first began. Attempts share that, and a retry from the step forgets it."""
    journal = scope.run.journal
    entry = await scope.run.write(step, '"began":true')
    return f"{journal.id}/{digest(step)}-{entry.get('lease_token', journal.token)}"


async def awaited(scope: Scope, id: str, look: Callable[[], Awaitable[Any]]) -> Any:
    """What `look` gives once that is not None. The cluster wakes a run only for its children, so it looks itself."""
    run, key = scope.run, scope.key(f"result:{id}")

    async def look_and_pause() -> Any:
        pause_s = _PAUSE_S
        for count in itertools.count(1):
            pause = fitted(key, f"/~later#{count}")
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
        return await run.packed(key, text_of(await call(), "an answer"))

    async def step(owner: Owner) -> Any:
        return await run.outcome(await run.step(key, label, work, owner))

    return await at_home(run, step)

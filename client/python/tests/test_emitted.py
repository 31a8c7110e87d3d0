"""What watchers get of a step that is done again."""

import pytest

from bravo_queue import App, RetryLater, emit
from working import working

pytestmark = pytest.mark.anyio


# The worker keeps the run over a short pause, and the next lease knows nothing of what was before a long one.
@pytest.mark.parametrize("pause", ["1ms", "1500ms"])
async def test_an_attempt_that_emits_nothing_resets_what_the_one_before_it_emitted(server: str, pause: str) -> None:
    app = App(server)
    parts = ["te"]

    @app.task
    async def cut_off() -> None:
        if parts:
            await emit(parts.pop())
            raise RetryLater(pause)

    @app.task
    async def drafting() -> None:
        await cut_off()

    async with working(app):
        run = await drafting.start()
        assert [event.kind async for event in run.stream()] == ["reset", "data", "reset"]

"""A registered task as a tool, called by the protocol's own client."""

import pytest
from mcp import Client

from bravo_queue import App
from working import working

pytestmark = pytest.mark.anyio


@pytest.mark.parametrize("mode", ["auto", "legacy"])
async def test_a_model_finds_a_task_among_the_tools_and_gets_its_result(server: str, mode: str) -> None:
    app = App(server)

    @app.task(name=f"brew-{mode}")
    async def brew(tea: str, minutes: int = 3) -> str:
        """Brews a tea."""
        return f"{tea}, {minutes} minutes"

    heard: list[str | None] = []

    async def hear(progress: float, total: float | None, message: str | None) -> None:
        heard.append(message)

    await brew.register()
    async with working(app), Client(f"{server}/mcp", mode=mode) as client:
        tool = next(tool for tool in (await client.list_tools()).tools if tool.name == brew.name)
        assert (tool.description, tool.input_schema["required"]) == ("Brews a tea.", ["tea"])
        assert (await client.call_tool(brew.name, {"minutes": 1})).is_error
        answer = await client.call_tool(brew.name, {"tea": "green"}, progress_callback=hear)
    assert answer.structured_content["result"] == "green, 3 minutes"
    assert f"task.succeeded {brew.name}" in heard

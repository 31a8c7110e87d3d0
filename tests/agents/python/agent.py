"""An agent of six steps. Whatever dies, no finished step is done again, and no worker waits for a person."""

import asyncio

from bravo_queue import App, ask, emit, step_id
from model import complete

app = App()


@app.task(retries=5, timeout="5m")
async def llm(prompt: str) -> str:
    return await complete(prompt, step_id())


@app.task
async def draft(notes: str) -> str:
    for token in (text := await complete(f"draft {notes}", step_id())).split():
        await emit(token)
    return text


@app.task
async def section(title: str) -> str:
    return await llm(f"write {title}")


@app.task
async def report(topic: str) -> str:
    plan = await llm(f"plan {topic}")
    text = await draft(plan + await llm(f"research {topic}"))
    if not await ask("publish", timeout="7d"):
        return "rejected"
    parts = await asyncio.gather(*(section.run(f"{topic} {part}") for part in range(20)))
    return await llm(f"publish {len(parts)} parts of {text}")

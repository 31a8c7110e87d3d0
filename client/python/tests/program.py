"""A worker as a process, for tests that end it. Its jobs and the tests tell each other by files how far they are."""

import asyncio
import sys
import time
from pathlib import Path

from bravo_queue import App

app = App()


@app.task(queue="ended")
async def slow(folder: str) -> str:
    """Makes the file `began`, and waits for the file `end`."""
    Path(folder, "began").touch()
    while not Path(folder, "end").exists():
        await asyncio.sleep(0.01)
    return "slow"


@app.task(queue="ended-threads")
def blocked(began: str) -> None:
    Path(began).touch()
    time.sleep(3600)


@app.task(queue="trips")
async def book(folder: str, what: str) -> str:
    """Adds a letter to its file for each call. The second step waits as `slow` does."""
    with Path(folder, what).open("a") as file:  # noqa: ASYNC230
        file.write("x")
    if what == "second":
        await slow(folder)
    return what


@app.task(queue="trips")
async def trip(folder: str) -> list[str]:
    return [await book(folder, what) for what in ("first", "second", "third")]


if __name__ == "__main__":
    asyncio.run(app.work(grace=sys.argv[1], lease=sys.argv[2]))

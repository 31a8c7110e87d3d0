"""Works on the tasks of a file: `python -m bravo_queue app.py`."""

import argparse
import asyncio
import contextlib
import importlib
import logging
import os
import sys
import time
import traceback
from pathlib import Path

from ._app import App

_LOOK_S = 0.5
_INSTALLED = ("site-packages", "node_modules")


def main() -> None:
    """The command."""
    parser = argparse.ArgumentParser(prog="python -m bravo_queue", description="Works on the tasks of a file.")
    parser.add_argument("file", help="the file, such as app.py, or a module, such as shop.tasks")
    parser.add_argument("--reload", action="store_true", help="start anew when a Python file beside it changes")
    parser.add_argument("--queue", action="append", metavar="NAME", help="only this queue; may be repeated")
    parser.add_argument("--concurrency", type=int, default=10, metavar="N", help="jobs at once (10)")
    options = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    folder, module = _place(options.file)
    sys.path.insert(0, str(folder))
    # Cached code is taken for fresh if its file changes within a second and keeps its length.
    sys.dont_write_bytecode |= options.reload
    files = _files(folder) if options.reload else {}
    try:
        asyncio.run(_work(_app(module), options, folder, files))
    except (Exception, SystemExit):
        # A file that is being written may be empty for a moment.
        if not options.reload:
            raise
        traceback.print_exc()
        while _files(folder) == files:
            time.sleep(_LOOK_S)
    if options.reload and _files(folder) != files:
        logging.info("a file has changed")
        os.execv(sys.executable, [sys.executable, "-m", "bravo_queue", *sys.argv[1:]])


def _place(file: str) -> tuple[Path, str]:
    """The folder to import from, and the module's name."""
    path = Path(file)
    return (path.parent.resolve(), path.stem) if path.suffix == ".py" else (Path.cwd(), file)


def _app(module: str) -> App:
    apps = {id(value): value for value in vars(importlib.import_module(module)).values() if isinstance(value, App)}
    if len(apps) != 1:
        raise SystemExit(f"{module} has {len(apps) or 'no'} apps, and one is needed")
    return apps.popitem()[1]


async def _work(app: App, options: argparse.Namespace, folder: Path, files: dict[Path, int]) -> None:
    """Works until a signal, or until a file has changed if there are any to look at."""
    grace = "1s" if files else "30s"
    work = asyncio.create_task(app.work(options.queue, concurrency=options.concurrency, grace=grace))
    while files and not work.done() and await asyncio.to_thread(_files, folder) == files:
        await asyncio.wait([work], timeout=_LOOK_S)
    if files and not work.done():
        work.cancel()
        await asyncio.wait([work])
    else:
        await work


def _files(folder: Path) -> dict[Path, int]:
    """When each Python file was changed, but for those of hidden folders and installed packages."""
    found = {}
    for place, folders, names in os.walk(folder):
        folders[:] = [name for name in folders if not name.startswith((".", "__")) and name not in _INSTALLED]
        for path in (Path(place, name) for name in names if name.endswith(".py")):
            with contextlib.suppress(FileNotFoundError):
                found[path] = path.stat().st_mtime_ns
    return found


if __name__ == "__main__":
    main()

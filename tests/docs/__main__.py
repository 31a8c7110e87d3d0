"""Holds the pages to what there is: links, anchors, the table of contents, limits, reasons, tests, and commands.

    PYTHONPATH=tests/promises python3 tests/docs [PAGE...]

BRAVO_BIN names a folder with `bravo`, `bravod` and `bravo-agent`; commands of programs that it lacks are not looked at.
With the first two, the blocks of the kind `console` are played. PAGEs are played alone. BRAVO_TRACES names a folder with the
load traces of docs/forecast.md, whose pictures are then drawn and compared.
"""

import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import commands
import links
import pictures
import played
import proofs
import reference
import typed

ROOT = Path(__file__).resolve().parents[2]
# It needs the Python library, whose tests play it.
PLAYED_ELSEWHERE = ROOT / "docs/runs.md"


def listed(*arguments: str) -> list[str]:
    """What git answers, by line."""
    return subprocess.run(
        ["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False
    ).stdout.splitlines()


def missing_pages() -> list[str]:
    """Pages that code and comments name, and that are gone."""
    named = listed("grep", "--untracked", "-I", "-n", "-o", "-E", r"\bdocs/[a-z0-9/_-]+\.md", "--", ":!*.md")
    return [line for line in named if not (ROOT / re.split(r":\d+:", line)[1]).exists()]


def stumbles(pages: list[Path]) -> list[str]:
    """Commands that do not do what the pages say."""
    programs = Path(os.environ.get("BRAVO_BIN", "")).resolve()
    if "BRAVO_BIN" not in os.environ or not all((programs / name).exists() for name in ("bravo", "bravod")):
        return []
    # Readers mostly wait.
    with ThreadPoolExecutor(4) as readers:
        found = zip(pages, readers.map(lambda page: played.play(page, programs), pages), strict=True)
        return [f"{page.relative_to(ROOT)}: {what}" for page, wrong in found for what in wrong]


def main() -> int:
    """Prints what is wrong, and counts it."""
    if sys.argv[1:]:
        wrong = stumbles([Path(name).resolve() for name in sys.argv[1:]])
        print("\n".join(wrong) or "played")
        return len(wrong)
    known: dict[str, commands.Command] = {}
    for name in ("bravo", "bravod", "bravo-agent"):
        program = Path(os.environ.get("BRAVO_BIN", "")) / name
        if "BRAVO_BIN" in os.environ and program.exists():
            known |= commands.read(program.resolve())
    wrong = [f"{line}: there is no such page" for line in missing_pages()]
    wrong += [f"docs/SUMMARY.md: {what}" for what in links.left_out(ROOT / "docs/SUMMARY.md")]
    wrong += reference.broken(ROOT)
    wrong += proofs.missing(ROOT)
    listed_pages = listed("ls-files", "--cached", "--others", "--exclude-standard", "*.md")
    pages = [ROOT / name for name in listed_pages if (ROOT / name).exists()]
    for page in pages:
        found = links.broken(page) + typed.broken(page.read_text(encoding="utf-8"), known)
        wrong += [f"{page.relative_to(ROOT)}: {what}" for what in found]
    wrong += stumbles([page for page in pages if page != PLAYED_ELSEWHERE])
    traces = Path(os.environ.get("BRAVO_TRACES", ""))
    if known and "BRAVO_TRACES" in os.environ and traces.is_dir():
        wrong += pictures.outdated(ROOT / "docs/scaling", Path(os.environ["BRAVO_BIN"], "bravo").resolve(), traces)
    print("\n".join(wrong) or f"{len(pages)} pages and {len(known)} commands agree")
    return len(wrong)


if __name__ == "__main__":
    sys.exit(main() > 0)

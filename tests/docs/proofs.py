"""The tests that docs/reliability.md names, held to those that there are."""

import re
from pathlib import Path

PAGE = "docs/reliability.md"
TEST = re.compile(
    r'^\s*#\[(?:tokio::)?test\b.*\n\s*(?:async )?fn (\w+)|^def (test_\w+)|^if __name__ == "(__main__)"', re.MULTILINE
)


def missing(root: Path) -> list[str]:
    """Rows that name no test, and names without one: `FILE`, `FOLDER`, or either with `::TEST`."""
    text = (root / PAGE).read_text(encoding="utf-8")
    tables = re.findall(r"\| tests \|\n\|[-|]+\n((?:\|.*\n)+)", text)
    wrong = [] if tables else ["no table has a column of tests"]
    for row in "".join(tables).splitlines():
        cells = row.split("|")
        names = re.findall(r"`([^`]+)`", cells[-2])
        wrong += [] if names else [f"no test is named for: {cells[1].strip()}"]
        wrong += [f"{name}: there is no such test" for name in names if not _exists(root, name)]
    paths = re.findall(r"`((?:scripts|tests)/[\w/.]+)`", text)
    wrong += [f"{path}: there is no such file" for path in paths if not (root / path).exists()]
    return [f"{PAGE}: {what}" for what in wrong]


def _exists(root: Path, name: str) -> bool:
    place, _, test = name.partition("::")
    path = root / (place if "/" in place else f"tests/tests/process/{place}.rs")
    files = [file for file in (path, *path.glob("**/*.rs")) if file.is_file()]
    tests = {"".join(found) for file in files for found in TEST.findall(file.read_text(encoding="utf-8"))}
    return test in tests if test else bool(tests)

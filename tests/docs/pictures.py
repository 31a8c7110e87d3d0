"""Draws the pictures of the page about the forecast, and holds those in the manual to them."""

import os
import re
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path


def outdated(folder: Path, bravo: Path, traces: Path) -> list[str]:
    """Pictures that tell other figures than today's program does. With BRAVO_UPDATE_DOCS they are drawn anew."""

    def is_outdated(picture: Path) -> bool:
        with tempfile.NamedTemporaryFile("r", encoding="utf-8") as drawn:
            trace = traces / f"{picture.stem}.csv"
            command = [str(bravo), "scaling", "backtest", "--from", str(trace), "--svg", drawn.name]
            subprocess.run(command, check=True, capture_output=True)
            text = drawn.read()
        if os.environ.get("BRAVO_UPDATE_DOCS"):
            picture.write_text(text, encoding="utf-8")
        return _words(text) != _words(picture.read_text(encoding="utf-8"))

    pictures = sorted(folder.glob("*.svg"))
    with ThreadPoolExecutor(os.cpu_count()) as drawing:
        found = zip(pictures, drawing.map(is_outdated, pictures), strict=True)
        return [f"{picture.name}: out of date; BRAVO_UPDATE_DOCS=1 draws it" for picture, is_old in found if is_old]


def _words(svg: str) -> list[str]:
    """Title, figures and axes. Points of curves may be rounded otherwise on another machine."""
    return re.findall(r"<text[^>]*>([^<]*)", svg)

"""The pages of the docs, and their code blocks."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[1]
PAGES = {path.name: path for path in (*ROOT.glob("*.md"), *(ROOT / "docs").glob("*.md"))}
PAGES |= {f"track-record/{path.name}": path for path in (ROOT / "track-record").glob("*.md")}
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def blocks(name: str) -> list[str]:
    """Returns the code blocks of a page."""
    return [code for _, code in BLOCK.findall(PAGES[name].read_text())]

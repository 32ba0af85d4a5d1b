"""The pages of the docs, and their code blocks."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

ROOT = Path(__file__).parents[2]
PAGES = {path.name: path for path in (*ROOT.glob("*.md"), *(ROOT / "docs").glob("*.md"))}
PAGES |= {
    f"{folder}/{path.name}": path
    for folder in ("benchmarks", "contributing", "track-record")
    for path in (ROOT / folder).glob("*.md")
}
TUTORIALS = {f"tutorials/{path.name}": path for path in sorted(ROOT.glob("docs/tutorials/*.md"))}
PAGES |= TUTORIALS | {"examples/README.md": ROOT / "examples/README.md"}
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def blocks(name: str) -> list[str]:
    """Returns the code blocks of a page."""
    return [code for _, code in BLOCK.findall(PAGES[name].read_text())]


def follow(name: str, folder: Path) -> Iterator[tuple[str, str]]:
    """Writes the files of a page into a folder, and yields each script with its shown output.

    A ``sh`` block is a script, and a ``text`` block directly after it is its output. Any other
    block belongs to the file that the text before it names last. A ``diff`` block changes this
    file, and other blocks are added to its end, unless they quote the file.
    """
    parts = BLOCK.split(PAGES[name].read_text())
    found = list(zip(parts[::3], parts[1::3], parts[2::3], strict=False))
    files: list[str] = []
    for (prose, language, code), (_, following, shown) in pairwise([*found, ("", "", "")]):
        files += re.findall(r"`([\w./]+\.(?:py|toml|yml))`", prose)
        if language == "sh":
            yield code, shown if following == "text" else ""
        elif language != "text":
            path = folder / files[-1]
            path.parent.mkdir(parents=True, exist_ok=True)
            old = path.read_text() if path.exists() else ""
            if language == "diff":
                path.write_text(patched(old, code))
            elif code not in old:
                path.write_text(f"{old}\n{code}".lstrip())


def patched(text: str, diff: str) -> str:
    """Applies a diff without line numbers, which must fit in exactly one place."""
    lines = diff.splitlines()
    old, new = ("".join(f"{line[1:]}\n" for line in lines if line[:1] != sign) for sign in "+-")
    assert text.count(old) == 1, diff
    return text.replace(old, new)

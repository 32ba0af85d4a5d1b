"""Fits the end of a command's output on one screen of 80 columns and 24 rows."""

from __future__ import annotations

import sys
import textwrap
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from harness.reports.textline import WIDTH
from harness.reports.words import clean, outcome_style

HEIGHT = 23
"""The shell's prompt takes the last row."""
FEWEST_KEPT = 4


def height(lines: Iterable[str]) -> int:
    """The number of rows that lines take. The terminal breaks those that are too long."""
    return sum(max(1, -(-len(line) // WIDTH)) for line in lines)


class Part(NamedTuple):
    """Lines that belong together, and ever shorter versions of them. Low ranks matter most."""

    rank: int
    lines: Sequence[str]
    shorter: Sequence[Sequence[str]] = ()


def abridged(rank: int, lines: Sequence[str]) -> Part:
    """A part that can lose the lines after its first two. A proof has its point at the end."""
    kept = range(len(lines) - 4, FEWEST_KEPT - 1, -1)
    return Part(rank, lines, [[*lines[:2], "  …", *lines[-number:]] for number in kept])


def fit(parts: Sequence[Part], room: int = sys.maxsize) -> list[str]:
    """The most important parts that fit into ``room`` rows, in their given order."""
    chosen: dict[int, Sequence[str]] = {}
    for place, part in sorted(enumerate(parts), key=lambda pair: pair[1].rank):
        versions = (part.lines, *part.shorter)
        chosen[place] = next((lines for lines in versions if height(lines) <= room), ())
        room -= height(chosen[place])
    return [line for place in sorted(chosen) for line in chosen[place]]


def folded(line: str, width: int) -> list[str]:
    """Breaks a long line between its items or words, where a terminal would break it anywhere."""
    line = clean(line)
    if len(line) <= width:
        return [line]
    indent = " " * (len(line) - len(line.lstrip()) + 4)
    items = line.split(" · ")
    # textwrap does not break at "\0". So short items stay whole, and no row begins with a dot.
    glued = (item.replace(" ", "\0") if 2 * len(item) < width else item for item in items)
    rows = textwrap.wrap(
        "\0· ".join(glued),
        width,
        subsequent_indent=indent,
        break_on_hyphens=False,
        break_long_words=False,
    )
    return [row.replace("\0", " ") for row in rows]


def wrapped(text: str, first: str = "  ", later: str = "  ", most: int | None = None) -> list[str]:
    """A text as indented lines. If it needs more than ``most`` lines, its end is left out."""
    return textwrap.wrap(
        clean(text),
        WIDTH,
        initial_indent=first,
        subsequent_indent=later,
        break_on_hyphens=False,
        max_lines=most,
        placeholder=" …",
    )


def title_line(word: str, exit_code: int, width: int = WIDTH, note: str = "") -> str:
    """The first line of a verdict."""
    mark, title, _ = outcome_style(word)
    head = f"{mark} {title}{note}"
    code = f"(exit code {int(exit_code)})"
    return f"{head}{code:>{min(width, WIDTH) - len(head)}}"

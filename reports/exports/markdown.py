"""Puts external text into Markdown, so that it cannot become markup, a link or a mention."""

from __future__ import annotations

import re

from harness.reports.words import clean

_LINKED = re.compile(r"@|#\d|://|www\.|:[a-z_+-]+:")
"""Issue trackers act on these even after a backslash."""
_MARKUP = re.compile(r"[\\`*\[\]<>&|~$#]|(?<![^\W_])_|_(?![^\W_])")


def prose(text: str) -> str:
    """One line of text."""
    words = clean(text).split()
    line = " ".join(code(it) if _LINKED.search(it) else _MARKUP.sub(r"\\\g<0>", it) for it in words)
    return re.sub(r"^(\d+(?=[.)](?: |$))|(?=[-+=]))", r"\1\\", line)


def code(text: str) -> str:
    """Code within a line."""
    ticks = _ticks(text, 1)
    space = " " if "`" in text else ""
    return f"{ticks}{space}{clean(text)}{space}{ticks}"


def block(text: str, language: str = "text") -> str:
    """A block of code. Empty without text."""
    fence = _ticks(text, 3)
    text = clean(text, keep="\n\t").rstrip()
    return text and f"{fence}{language if language.isalnum() else 'text'}\n{text}\n{fence}"


def _ticks(text: str, least: int) -> str:
    return "`" * max([least, *(len(it) + 1 for it in re.findall("`+", text))])

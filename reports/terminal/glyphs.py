"""Replaces Unicode symbols for terminals that do not use UTF-8."""

from __future__ import annotations

from collections.abc import Callable

from harness.reports.words import numeral

_PLAIN = str.maketrans(
    {
        **dict(zip("✕▲├┤╌│━─·–—−“”’", 'X!||.|#.----""\'', strict=True)),
        "✓": "ok",
        "→": "->",
        "…": "...",
        **{numeral(number): str(number) for number in range(1, 51)},
    }
)


def fitting(encoding: str | None) -> Callable[[str], str]:
    """Returns a function that replaces the symbols which this encoding may lack."""
    return str if (encoding or "").lower().replace("-", "") == "utf8" else _ascii


def _ascii(text: str) -> str:
    return text.translate(_PLAIN).encode("ascii", "backslashreplace").decode("ascii")

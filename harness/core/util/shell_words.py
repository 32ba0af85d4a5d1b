"""Splits a command into words by the quoting rules of a shell."""

from __future__ import annotations

import re
from collections.abc import Iterable

QUOTED = re.compile(r"""'[^']*'|"(?:\\.|[^"\\])*"|\\.""", re.DOTALL)
"""Matches a text in quotes, or one escaped character."""
_WORD = re.compile(rf"""(?:[^ \t\r\n'"\\]|{QUOTED.pattern})+""", re.DOTALL)


def written_words(command: str) -> list[str]:
    """The words that ``shlex.split`` finds, but with their quotes."""
    return _WORD.findall(command)


def with_words(command: str, words: Iterable[str]) -> str:
    """The command with another text for each of its :func:`written_words`."""
    others = iter(words)
    return _WORD.sub(lambda _: next(others), command)


def in_one_line(command: str) -> str:
    """Removes each backslash that ends a line, which shlex would take for an argument."""
    return QUOTED.sub(lambda part: "" if part[0] == "\\\n" else part[0], command)

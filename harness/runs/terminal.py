"""Finds out whether the user can answer a question."""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import TextIO


def terminal() -> TextIO | None:
    """The stream on which the user would see a question. None if the user cannot answer one."""
    with suppress(AttributeError, ValueError):  # A stream is missing or closed.
        if sys.stdin.isatty():
            return next((it for it in (sys.stderr, sys.stdout) if it.isatty()), None)
    return None

"""Lets the planning of a run leave out the few steps that create something, such as an image."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from harness.core.util.answers import reusing_answers

_SKIPPED: list[list[str]] = []
"""A list for each dry run. It is no context variable, because planning also uses other threads."""


@contextmanager
def dry_run() -> Iterator[None]:
    """The plans of this block are only shown."""
    _SKIPPED.append([])
    try:
        with reusing_answers():
            yield
    finally:
        _SKIPPED.pop()


def skips(unknown: str) -> bool:
    """Whether a step is left out. ``unknown`` is what the plan then does not know, if anything."""
    if _SKIPPED and unknown:
        _SKIPPED[-1].append(unknown)
    return bool(_SKIPPED)


def skipped_steps() -> list[str]:
    """What the plans of this dry run do not know."""
    return _SKIPPED[-1]

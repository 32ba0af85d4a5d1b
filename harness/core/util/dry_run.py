"""Lets the planning of a run leave out the few steps that create something, such as an image."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from typing import Any, TypeVar

T = TypeVar("T")

_SKIPPED: list[list[str]] = []
"""A list for each dry run. It is no context variable, because planning also uses other threads."""
_ANSWERS: dict[Hashable, Any] = {}


@contextmanager
def dry_run() -> Iterator[None]:
    """The plans of this block are only shown."""
    _SKIPPED.append([])
    try:
        yield
    finally:
        _SKIPPED.pop()
        _ANSWERS.clear()


def asked_once(question: Hashable, ask: Callable[[], T]) -> T:
    """Calls ``ask``. A dry run reuses the answer, because nothing changes between its plans."""
    if not _SKIPPED:
        return ask()
    if question not in _ANSWERS:
        _ANSWERS[question] = ask()
    answer: T = _ANSWERS[question]
    return answer


def skips(unknown: str) -> bool:
    """Whether a step is left out. ``unknown`` is what the plan then does not know, if anything."""
    if _SKIPPED and unknown:
        _SKIPPED[-1].append(unknown)
    return bool(_SKIPPED)


def skipped_steps() -> list[str]:
    """What the plans of this dry run do not know."""
    return _SKIPPED[-1]

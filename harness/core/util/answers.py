"""Reuses the answers of slow programs, such as Compose, while one command tests one system."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from typing import Any, TypeAlias, TypeVar

T = TypeVar("T")
Answers: TypeAlias = dict[Hashable, Any]
"""Question → answer. Both must be picklable, because worker processes share them."""

_BLOCKS: list[Answers] = []
"""It is no context variable, because planning and runs also use other threads."""


@contextmanager
def reusing_answers() -> Iterator[None]:
    """Within this block, the user's files count as unchanged. An inner block changes nothing."""
    _BLOCKS.append(known_answers())
    try:
        yield
    finally:
        _BLOCKS.pop()


def known_answers() -> Answers:
    """The answers of the current block. Outside of a block, additions are forgotten."""
    return _BLOCKS[-1] if _BLOCKS else {}


def asked_once(question: Hashable, ask: Callable[[], T]) -> T:
    """Calls ``ask``, unless the current block has its answer."""
    answers = known_answers()
    if question not in answers:
        answers[question] = ask()
    answer: T = answers[question]
    return answer

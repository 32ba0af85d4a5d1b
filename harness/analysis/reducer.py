"""The loop that reduces plans, walks and crash cases. Each of these only lists its candidates."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Generic, TypeVar

F = TypeVar("F")
C = TypeVar("C")


class Search(Generic[F, C]):
    """Hands out the candidates of each list until one has failed, and then turns to the next list.

    It runs nothing, so its caller can make the trials in a simulation, in a coroutine, or side by
    side. The lists are read as late as possible, so each can start from the last failure.

    Attributes:
        failure: the smallest one so far. The caller replaces it when a candidate has failed.
    """

    def __init__(self, first: F, lists: Iterable[Iterable[C | None]]) -> None:
        self.failure = first
        self._left = self._in_turn(lists)

    def next(self) -> C | None:
        """None at the end, and where a list has None because it waits for another trial."""
        return next(self._left, None)

    def _in_turn(self, lists: Iterable[Iterable[C | None]]) -> Iterator[C | None]:
        for candidates in lists:
            base = self.failure
            for candidate in candidates:
                yield candidate
                if self.failure is not base:
                    break

"""Chooses the parts of a long life whose states are listed, because all would take too long."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Container, Iterable, Iterator
from itertools import chain, groupby

from harness.agent.disk.states import sample
from harness.optional.crashes.risks import Risks
from harness.optional.crashes.timeline import Timeline

NEAR = 6
"""How many points after a rare one count too, because the harm may need the next operations."""
OCCURRENCES = 3
"""How many occurrences of each point get crash states."""

Span = tuple[int, int]
"""A first and a last position."""


def with_following(timeline: Timeline, positions: Iterable[int]) -> set[int]:
    """Some positions, and those shortly after them."""
    end = len(timeline.files)
    return {near for first in positions for near in range(first, min(first + NEAR, end) + 1)}


def of_news(timeline: Timeline, known: Container[str]) -> Iterator[Span]:
    """Returns the first spans with an unknown point, or with an acknowledged write at risk."""
    by_point = _by_point(timeline, range(len(timeline.files) + 1))
    new = (positions[:OCCURRENCES] for point, positions in by_point.items() if point not in known)
    chosen = with_following(timeline, chain.from_iterable(new))
    return _adjacent(chosen | Risks(timeline).earliest(OCCURRENCES))


def of_tour(view: Timeline, rare: Collection[int], until: int) -> Iterator[Span]:
    """The rare positions of a node, and a sample of each point."""
    chosen = {*rare, *Risks(view).earliest(OCCURRENCES)}
    for positions in _by_point(view, range(view.ready_position(), until + 1)).values():
        chosen.update(sample(positions, OCCURRENCES))
    return _adjacent(position for position in chosen if position <= until)


def _by_point(timeline: Timeline, positions: Iterable[int]) -> dict[str, list[int]]:
    by_point = defaultdict(list)
    for position in positions:
        by_point[timeline.point(position)].append(position)
    return by_point


def _adjacent(positions: Iterable[int]) -> Iterator[Span]:
    """Yields the first and last position of each run of consecutive positions."""
    for _, numbered in groupby(enumerate(sorted(positions)), lambda pair: pair[1] - pair[0]):
        run = [position for _, position in numbered]
        yield run[0], run[-1]

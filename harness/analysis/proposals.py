"""The usual proposals for :class:`~harness.analysis.reducer.Reducer`."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import combinations
from typing import TypeVar

from harness.analysis.reducer import Proposal

T = TypeVar("T")
C = TypeVar("C")


def removals(
    steps: Sequence[T], only: Callable[[tuple[T, ...]], C | None], widest: int = 0
) -> Iterator[Proposal[C]]:
    """Proposes to remove all steps, then each half, each quarter, and at last each single step.

    This is delta debugging (Zeller & Hildebrandt, "Simplifying and Isolating Failure-Inducing
    Input", 2002). A change is the width and the start of a stretch. After its removal, it stands
    for the next stretch, so the reducer continues there.

    Args:
        only: makes the candidate that has only the given steps.
        widest: the first width. By default it is a power of two, so that shorter lists have the
            same widths.
    """

    def without(start: int, end: int) -> C | None:
        return only((*steps[:start], *steps[end:]))

    width = widest or 2 ** (len(steps) - 1).bit_length()
    while width:
        for start in range(0, len(steps), width):
            yield Proposal((width, start), partial(without, start, start + width))
        width //= 2


def pair_removals(
    steps: Sequence[T], only: Callable[[tuple[T, ...]], C | None]
) -> Iterator[Proposal[C]]:
    """Proposes to remove each two steps together. The steps must be different and hashable."""

    def without(pair: tuple[T, T]) -> C | None:
        return only(tuple(step for step in steps if step not in pair))

    for pair in combinations(steps, 2):
        yield Proposal(frozenset(pair), partial(without, pair))


def given(change: Hashable, candidate: C | None, name: str = "") -> Proposal[C]:
    """The proposal of a candidate that is already made."""
    return Proposal(change, lambda: candidate, name)


def in_turn(*stages: Iterable[Proposal[C]]) -> Iterator[Proposal[C]]:
    """The proposals of one stage after the other. Equal changes of different stages stay apart."""
    for number, stage in enumerate(stages):
        for proposal in stage:
            yield replace(proposal, change=(number, proposal.change))

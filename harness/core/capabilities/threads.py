"""Functions as fault points: what a cluster offers, and what a fault records."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol, cast

from harness.core.faults import FaultRecord
from harness.core.values import Record

THREADS = "threads"
"""The capability of a runtime whose clusters have a :class:`ThreadControl`."""
HOLDS, PLACES = "holds", "places"
"""Figures of a fault. For each point: its holds without the point, and its name for readers."""


class Hold(NamedTuple):
    """A thread was held at a function.

    With a ``language``, it had continued from there for a seeded time.
    """

    point: str
    node: str
    at_ns: int
    length_ns: int
    language: str = ""

    @property
    def end_ns(self) -> int:
        return self.at_ns + self.length_ns


class HoldOrder(NamedTuple):
    """The holds that a fault wants on a node.

    Attributes:
        share: the sum of the holds' lengths, relative to the time that passes.
        gap_ns: the mean time between two acknowledged writes.
        visits: how often each point has had a hold. The least visited ones come first.
        only: the points that get holds. Empty for all.
    """

    seed: int
    share: float
    gap_ns: int
    visits: Mapping[str, int]
    only: Sequence[str]


class Held(NamedTuple):
    """What has happened on a node since the previous report. Times are on the node's clock.

    Attributes:
        functions: the points that have run for the first time.
        stopped_at: the hold at a fatal point, if the server has stopped after it.
    """

    now_ns: int
    holds: Sequence[Hold]
    functions: Sequence[str]
    stopped_at: Hold | None

    @property
    def reached(self) -> list[str]:
        """The functions, once for each time that a breakpoint is known to have seen them."""
        return [*self.functions, *(hold.point for hold in self.holds)]


class ThreadControl(Protocol):
    """Holds single threads of any program. Its methods raise EnvironmentFailure if they fail."""

    async def hold(self, node: str, order: HoldOrder) -> None:
        """Begins the holds in the node's present and future processes."""

    async def held(self, node: str, share: float, fatal: Mapping[str, int]) -> Held:
        """Reports, and replaces the share and the points at which the server stops to be killed.

        ``fatal`` says for each point how long the other threads continue.
        """

    async def release(self, node: str, *, freezes: bool = False) -> int:
        """Ends the holds. Returns the number of processes whose code equals their files again.

        With ``freezes``, held threads stay where they are, and their processes are paused.
        """

    async def places(self, points: Sequence[str]) -> dict[str, str]:
        """Readable names with source lines, as far as they are found soon, in this order."""


def holds_of(fault: FaultRecord) -> Iterator[Hold]:
    """The holds that a fault has recorded."""
    if isinstance(stored := fault.took_effect.figures.get(HOLDS), Record):
        for point, holds in stored.items:
            yield from (Hold(point, *hold) for hold in cast(Any, holds))


def has_holds(faults: Iterable[FaultRecord]) -> bool:
    """Whether any of these faults has recorded holds."""
    return any(HOLDS in fault.took_effect.figures for fault in faults)


def place_words(point: str, place: str | None = None) -> str:
    """``sqlite3WalCheckpoint (wal.c:4301)``, or without a place the point."""
    name, _, where = (place or point).rpartition(" in ")
    return f"`{name}` ({where})"

"""Puts the calls and returns of operations in order. Searches use these positions, not times."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple, TypeAlias

from harness.checker.model import Model
from harness.columns.arrays import LOWEST, Numbers, inverse, order_of_groups, sorted_places
from harness.columns.lazy import np
from harness.core.operations import Operation
from harness.core.units import FOREVER

Decide: TypeAlias = "Callable[[int], Numbers | None]"
"""A function that returns a legal order of the events before a position. None if there is none.

Operations that return after this position are included only if another operation needs them, for
example a write whose value was read. They then have the result that they return later. The order
for all events contains every operation that returned.
"""


@dataclass
class Timeline:
    """The operations on one object, with the positions of their calls and returns.

    Attributes:
        operations: those that a legal order may have, in order of call.
        length: the number of events. An unanswered operation has this number in ``ends``.
    """

    operations: Sequence[Operation]
    model: Model
    calls: Numbers
    ends: Numbers
    length: int

    def returning_at(self, position: int) -> Operation:
        """The operation that returns at a position."""
        return self.operations[int(np.argmax(self.ends == position))]


class Solution(NamedTuple):
    """A legal order of a timeline, or the event that proves that there is none.

    Attributes:
        order: the places of all operations that returned, and of the unanswered ones that must have
            taken effect. None if there is no legal order.
        dead: the position of the first event that no legal order gets past. It is the return of the
            operation that cannot be linearized. None if there is a legal order.
    """

    order: Sequence[int] | Numbers | None
    dead: int | None


def timeline(
    operations: Sequence[Operation], model: Model, starts: Numbers, ends: Numbers
) -> Timeline:
    """The timeline of operations with these times. An unanswered one ends at ``FOREVER``."""
    calls, returns = positions(starts, ends)
    length = len(starts) + int((ends != FOREVER).sum())
    return Timeline(operations, model, calls, np.minimum(returns, length), length)


def positions(
    starts: Numbers, ends: Numbers, objects: Numbers | None = None
) -> tuple[Numbers, Numbers]:
    """The position of each call and of each return among all events.

    At equal times calls come first, because an operation that starts when another one ends is
    concurrent with it. With ``objects``, the events of object 0 come first, and so on.
    """
    if not len(starts):
        return starts, ends
    # A small number for FOREVER leaves room for a fast sort.
    last = max(starts.max(), ends.max(where=ends != FOREVER, initial=LOWEST)) + 1
    order = sorted_places(np.concatenate((starts, np.minimum(ends, last))))
    if objects is not None and (count := int(objects.max(initial=0)) + 1) > 1:
        order = order[order_of_groups(np.tile(objects, 2)[order], count)]
    places = inverse(order)
    return places[: len(starts)], places[len(starts) :]

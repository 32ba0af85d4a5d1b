"""What the search and the monitor for registers know about operations: five numbers for each."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from harness.checker.model import Kind
from harness.columns.arrays import Flags, Numbers
from harness.columns.lazy import np

NEVER = 2**36
"""The position of a return that did not happen. It leaves room for a fast sort."""
NONE = -1
"""Stands for a state or an operation where there is none."""

READ, READ_OTHER, QUERY, WRITE, UPDATE, CAS, OTHER = map(int, sorted(Kind)[1:])


@dataclass(frozen=True, slots=True)
class Effects:
    """The operations on some independent objects. Each column is sorted by object.

    No operation has the kind ``IDLE``, and each unanswered one may change the state.

    Attributes:
        owner: the object, as its place in ``initial``.
        calls, ends: positions. All events of one object come before those of the next one.
        at: the state that :class:`Kind` calls so. It is arbitrary for the other kinds.
        to: the state after a ``WRITE`` or ``CAS``. The *class* of a ``QUERY``, an ``UPDATE`` or an
            ``OTHER``: operations of one class have the same effect in every state.
        initial: the first state of each object.
        step: returns the possible states after an operation of a class, given the state before.
        mute: a state that no operation observes. Every action that is allowed in it is allowed in
            all states, and either keeps the state or overwrites it.
        commutes: whether all operations of kind ``UPDATE`` commute. There is no ``WRITE`` then.
        rises: whether no step leads to a state with a lower number.
    """

    owner: Numbers
    calls: Numbers
    ends: Numbers
    kind: Numbers
    at: Numbers
    to: Numbers
    initial: Numbers
    step: Callable[[int, int], Sequence[int]]
    mute: int | None = None
    commutes: bool = False
    rises: bool = False

    def __len__(self) -> int:
        return len(self.kind)

    def __getitem__(self, wanted: slice | Flags | Numbers) -> Effects:
        return replace(
            self,
            owner=self.owner[wanted],
            calls=self.calls[wanted],
            ends=self.ends[wanted],
            kind=self.kind[wanted],
            at=self.at[wanted],
            to=self.to[wanted],
        )

    @property
    def are_registers(self) -> bool:
        """Whether ``at`` and ``to`` are numbers of states, which say all about each operation."""
        counts = np.bincount(self.kind, minlength=OTHER + 1)
        return not self.commutes and not counts[[QUERY, UPDATE, OTHER]].any()

    def before(self, last: int | Numbers) -> tuple[Effects, Numbers]:
        """The history before a position, and the places of its operations in this one.

        Operations that return later become unanswered, but keep their results.
        """
        ends = np.where(self.ends < last, self.ends, NEVER)
        places = np.flatnonzero((self.calls < last) & ((ends != NEVER) | (self.kind > QUERY)))
        return replace(self, ends=ends)[places], places

"""Records what each fault needs, so that the end of one fault does not undo what another needs.

Examples are links that must stay cut, and servers that must stay down.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Generic, TypeVar

T = TypeVar("T")

NO_NEW_CALLS = "uncalled"
"""The kind in :class:`ReferenceCounts` for nodes that clients must not call.

A fault can stop all calls to a node for some time, so that no old requests are waiting at the node
when clients call it again.
"""
NO_WRITES = "only reads"
"""The kind for nodes at which clients only repeat their last read."""
NO_SAMPLES = "no samples"
"""The kind for nodes whose answers may get lost, so that the engine must not ask for the leader."""
DEMANDED = "demanded"
"""The kind for nodes that owe a write, or on which the cause of a violation is being tested.

The budget does not end such a run, because that would lose the result.
"""
MAY_EXIT = "may exit"
"""The kind for servers that have a reason to exit until the fault ends, such as a full disk.

Their exits are not reported as crashes. The fault need not release them.
"""
MAY_EXIT_LATER = "may exit later"
"""Like :data:`MAY_EXIT`, but the reason outlasts the fault, such as damaged data on the disk."""


@dataclass(slots=True)
class Claims(Generic[T]):
    """Which things of one kind each fault needs, such as links that must stay cut."""

    by_fault: dict[str, frozenset[T]] = field(default_factory=dict)

    def take(self, fault: str, things: Iterable[T]) -> None:
        """Records that the fault needs ``things``, in addition to what it already needs."""
        self.by_fault[fault] = self.by_fault.get(fault, frozenset()) | frozenset(things)

    def release(self, fault: str, things: Iterable[T] | None = None) -> None:
        """Records that the fault no longer needs ``things``. None means everything."""
        claimed = self.by_fault.pop(fault, frozenset())
        if things is None:
            return
        if remaining := claimed - frozenset(things):
            self.by_fault[fault] = remaining

    def of_others(self, fault: str) -> frozenset[T]:
        """The things that all other faults need."""
        others = (things for name, things in self.by_fault.items() if name != fault)
        return frozenset().union(*others)


@dataclass(slots=True)
class ReferenceCounts:
    """What the faults of one run need, for each kind of thing."""

    _holds: dict[str, Claims[Any]] = field(default_factory=dict)

    def of(self, what: str) -> Claims[Any]:
        """Returns what each fault needs of the kind ``what``.

        For example, ``of("down")`` has for each fault the servers that must stay down.
        """
        return self._holds.get(what) or self._holds.setdefault(what, Claims())

    def kinds(self, fault: str) -> set[str]:
        """The kinds of things that faults other than ``fault`` need."""
        return {what for what, claims in self._holds.items() if claims.of_others(fault)}

"""Follows during the load since when reads or writes have not been served."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import takewhile
from typing import NamedTuple

from harness.analysis.service import LEAST_CALLS, called_node, kind_of
from harness.core.operations import MISMATCH, Call, Operation, Outcome
from harness.engine.journal import Journal

SAMPLE = 200
"""How many of the newest operations an update reads, so that it costs little at any rate."""


class Scope(NamedTuple):
    """The reads or the writes at a node. None means all nodes."""

    kind: str
    node: str | None

    def has(self, call: Call, node: str | None) -> bool:
        """Whether a call at a node belongs to this scope."""
        return self.node in (None, node) and kind_of(call) == self.kind


@dataclass(slots=True)
class Stalls:
    """Reads the journal.

    Attributes:
        served_ns: a time at which each scope was served. :meth:`unserved` makes it the last one.
        ignored: the processes that are no clients of the load.
    """

    journal: Journal
    served_ns: dict[Scope, int] = field(default_factory=dict)
    ignored: set[int] = field(default_factory=set)
    _seen: int = 0
    """How many operations had ended at the last update."""

    def update(self) -> None:
        """Looks at the newest operations."""
        operations = self.journal.operations
        first = max(self._seen, len(operations) - SAMPLE)
        self._seen = len(operations)
        for done in operations[first:]:
            if self._is_served(done) and (kind := kind_of(done.call)):
                for scope in (Scope(kind, None), Scope(kind, called_node(done))):
                    self.served_ns[scope] = max(done.end or 0, self.served_ns.get(scope, 0))

    def unserved(self, scope: Scope) -> Call | None:
        """The newest call since ``served_ns``, if there were several and none was served."""
        calls = [
            sent.call for sent in self.journal.open.values() if scope.has(sent.call, sent.node)
        ]
        calls.reverse()
        for done in self._since(self.served_ns[scope]):
            if scope.has(done.call, called_node(done)):
                if self._is_served(done):
                    self.served_ns[scope] = done.end or 0
                    return None
                if done.error != MISMATCH:
                    calls.append(done.call)
        return calls[0] if len(calls) >= LEAST_CALLS else None

    def _since(self, since_ns: int) -> Iterator[Operation]:
        """The operations that have ended since a time, from the newest."""
        newest_first = reversed(self.journal.operations)
        return takewhile(lambda done: done.end is None or done.end > since_ns, newest_first)

    def _is_served(self, done: Operation) -> bool:
        return done.outcome is Outcome.OK and done.process not in self.ignored

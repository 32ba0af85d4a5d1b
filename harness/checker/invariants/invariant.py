"""The base class of all invariants, which records violations."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import ClassVar

from harness.checker.checks.results import SHOWN
from harness.checker.invariants.node import NodeView
from harness.core.verdict import Disk


@dataclass(frozen=True, slots=True)
class Violation:
    """A violation of an invariant.

    Attributes:
        kind: the id of the finding.
        sentence: what happened. If it concerns a single node, the first word is the node's name,
            because reports read it from there.
        t: the time of the event that showed the violation, as CLOCK_MONOTONIC in ns.
        node: the node that wrote this event.
        index: the log index of a write that should not have been acknowledged.
        steps: the contradicting events in order, as (time, sentence that begins with the node's
            name).
        disks: what all nodes had on disk at ``t``.
    """

    kind: str
    sentence: str
    t: int
    node: str
    index: int | None = None
    steps: tuple[tuple[int, str], ...] = ()
    disks: tuple[Disk, ...] = ()


@dataclass(slots=True)
class Invariant:
    """An invariant and its violations. The first :data:`SHOWN` violations are kept in full.

    Subclasses have a method for each event in the traces that matters to them.

    Events of two nodes that are less than ``uncertainty_ns`` apart may arrive in the wrong order,
    because their times come from different machines. This must not cause a violation.
    """

    description: ClassVar[str]

    nodes: Mapping[str, NodeView] = field(default_factory=dict)
    checked: int = 0
    count: int = 0
    found: list[Violation] = field(default_factory=list)
    uncertainty_ns: int = 0
    _suspected: deque[tuple[Violation, Callable[[], bool]]] = field(default_factory=deque)

    def report(
        self,
        kind: str,
        sentence: str,
        t: int,
        node: str,
        *,
        index: int | None = None,
        steps: tuple[tuple[int, str], ...] = (),
        entry: tuple[int, int] | None = None,
        unless: Callable[[], bool] | None = None,
    ) -> None:
        """Records a violation. ``entry`` is the (index, term) of the log entry that it is about.

        Pass ``unless`` if the violation is that an event of another node is missing. It returns
        whether the event has arrived, and is called after all events that may be before ``t``.
        """
        shown = entry if len(self.found) < SHOWN else None
        disks = tuple(one.disk(*shown) for one in self.nodes.values()) if shown else ()
        violation = Violation(kind, sentence, t, node, index, steps, disks)
        if unless is not None and self.uncertainty_ns:
            self._suspected.append((violation, unless))
        else:
            self._record(violation)

    def settle(self, t: float) -> None:
        """Decides about suspected violations that no event from time ``t`` on can explain."""
        while self._suspected and self._suspected[0][0].t + self.uncertainty_ns < t:
            violation, explained = self._suspected.popleft()
            if not explained():
                self._record(violation)

    def _record(self, violation: Violation) -> None:
        self.count += 1
        if len(self.found) < SHOWN:
            self.found.append(violation)

    def words(self) -> str:
        """Says what was checked, for the reason of the verdict: ``12 terms with a leader``."""
        raise NotImplementedError

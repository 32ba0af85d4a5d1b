"""The base class of the rules, and what they find."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import NamedTuple

from harness.checker.checks.results import listed
from harness.checker.diagnosis.cluster import Cluster
from harness.core.run import RunRecord
from harness.core.units import SECOND

MOST = 30
"""The number of breaches that are kept for each rule."""

STEP_NS = SECOND // 100
"""The lines of one step of a node are at most this far apart."""

WEAK = "weak: "
"""A hint whose name begins with this is shown only if no other hint fits."""

SURE = "sure: "
"""A hint whose name begins with this cannot fit by chance, so one breach is enough."""

EVENTS = ("restart", "transfer", "snapshot")
"""A rare event is not named again if the cause already has its word."""

AGREEMENT = 0.8
"""A hint is shown only if it fits this share of all breaches of its rule."""


@dataclass(frozen=True, slots=True)
class Breach:
    """A step at which a node broke a rule.

    Attributes:
        cause: the id of the cause (:mod:`harness.core.causes`).
        t: the time of the step, in run nanoseconds.
        mechanism: a sentence that says what failed, without names and numbers.
        evidence: what the node did, as sentences.
        hints: sentences that narrow the cause down, by name. One of them can fit by chance.
        node: the node that made the step, if it is known.
    """

    cause: str
    t: int
    mechanism: str
    evidence: str
    hints: Mapping[str, str] = field(default_factory=dict)
    node: str = ""


class Why(NamedTuple):
    """A :class:`Breach` without its time."""

    cause: str
    mechanism: str
    evidence: str
    hints: Mapping[str, str] = MappingProxyType({})
    node: str = ""


def words(
    breaches: Sequence[Breach], shared: Callable[[Sequence[tuple[str, int]]], list[str]]
) -> str:
    """Describes one of the breaches of a rule: the first with the hints that most of them have.

    ``shared`` returns sentences about what nodes had in common at some times.
    """
    counts = Counter(name for it in breaches for name in it.hints)
    usual = [
        name
        for name, count in counts.items()
        if count >= AGREEMENT * len(breaches) or name.startswith(SURE)
    ]
    usual = [name for name in usual if not name.startswith(WEAK)] or usual
    first = max(breaches, key=lambda it: sum(name in it.hints for name in usual))
    hints = [first.hints[name] for name in usual if name in first.hints]
    if first.node:
        others = (it for it in breaches if it.node and it is not first)
        said = " ".join((first.mechanism, first.evidence, *hints))
        events = shared([(it.node, it.t) for it in (first, *others)])
        if "became leader" in said:
            events = [it for it in events if "become the leader" not in it]
        hints += (it for it in events if not any(word in it and word in said for word in EVENTS))
    return " ".join((first.mechanism, f"{_when(first.t)}, {first.evidence}", *hints))


def _when(t: int) -> str:
    return f"At {t / 1e9:.3f} s" if t >= 0 else "Before the load began"


def names(nodes: Sequence[str] | set[str]) -> str:
    """The names of nodes, in order: ``n1 and n3``, or ``no node``."""
    return listed(sorted(nodes)) if nodes else "no node"


def span(first: int, last: int) -> str:
    """A range of entries: ``entry 3``, or ``entries 3 to 5``."""
    return f"entry {first}" if first >= last else f"entries {first} to {last}"


class Rules:
    """A group of rules.

    A method ``on_E(t, node, line)`` is called for each event E. The methods ``sent_K`` and
    ``got_K`` are called for each message of kind K. ``cluster`` does not include the line yet.
    """

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        self.cluster, self.record = cluster, record
        self.found: dict[str, list[Breach]] = {}
        """Mechanism → its breaches."""
        self._suspected: deque[tuple[Breach, Callable[[], bool]]] = deque()
        self._uncertainty_ns = record.uncertainty_ns

    def report(
        self,
        cause: str,
        t: int,
        mechanism: str,
        evidence: str,
        hints: Mapping[str, str] | None = None,
        *,
        unless: Callable[[], bool] | None = None,
        node: str | None = None,
    ) -> None:
        """Records a :class:`Breach`.

        Pass ``unless`` if an event of another node could refute it. Because of the clock error,
        this event may still come. ``unless`` returns whether it has come. The default for
        ``node`` is the node of the current line.
        """
        node = self.cluster.current if node is None else node
        breach = Breach(cause, t, mechanism, evidence, {} if hints is None else hints, node)
        if unless is not None and self._uncertainty_ns:
            self._suspected.append((breach, unless))
        else:
            self._keep(breach)

    def _keep(self, breach: Breach) -> None:
        if len(alike := self.found.setdefault(breach.mechanism, [])) < MOST:
            alike.append(breach)

    def settle(self, t: float) -> None:
        """Decides about the suspected breaches that no event from time ``t`` on can refute."""
        while self._suspected and self._suspected[0][0].t + self._uncertainty_ns < t:
            breach, refuted = self._suspected.popleft()
            if not refuted():
                self._keep(breach)

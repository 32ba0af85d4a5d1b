"""Planned faults (:class:`FaultStep`) and what became of them (:class:`FaultRecord`).

A plan contains only plain data. Roles such as "the leader" are resolved to nodes when the fault
begins, and the record names these nodes.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from harness.core.cluster import Cluster
from harness.core.effects import DATA_LOSS, UNTIL_UNDONE
from harness.core.effects import Effect as Effect  # noqa: PLC0414
from harness.core.effects import EffectSpan as EffectSpan  # noqa: PLC0414
from harness.core.history.steps import READING, as_steps
from harness.core.operations import OR_PEER, Operation, Outcome, is_answer, written
from harness.core.transactions import TXN
from harness.core.units import FOREVER
from harness.core.values import Value
from harness.core.wording import counted, listed


@dataclass(frozen=True, slots=True)
class FaultSpec:
    """A fault: the name of its nemesis, and its parameters as plain JSON data.

    Attributes:
        aim: a service, a node or a link, as after the ``@`` in ``partition@api/db``.
        only_if: the run skips the fault unless these conditions of :mod:`harness.core.aims` hold.
        for_ms: the user's ``for=``, or 0. A fault that has it lasts exactly as long as its step.
        is_scripted: whether a test has injected the fault.
    """

    kind: str
    params: Mapping[str, Value] = field(default_factory=dict)
    aim: str = field(default="", kw_only=True, repr=False)
    only_if: tuple[str, ...] = field(default=(), kw_only=True, repr=False)
    for_ms: int = field(default=0, kw_only=True, repr=False)
    is_scripted: bool = field(default=False, kw_only=True, repr=False)


@dataclass(frozen=True, slots=True)
class FaultStep:
    """A planned fault. It begins ``at_ns`` after the load does and lasts ``duration_ns``."""

    id: str
    at_ns: int
    duration_ns: int
    fault: FaultSpec


AIM, VOTERS = "aimed_at", "quorum_of"
"""Keys in :attr:`FaultRecord.resolved`, if the fault has an aim or the system has services."""
SPARES_DATA = "spares_data"
"""A key in :attr:`FaultRecord.resolved`, if the fault is aimed only at services without data."""

PART_OF = "part_of"
"""A key in :attr:`FaultRecord.resolved`: the id of the fault that has injected this one."""

NOT_BACK = "not_back"
"""A key in the figures of :attr:`FaultRecord.healed`. Its value lists servers that do not serve.

The harness restarted these servers to undo the fault. The key is present only if everything else
that the fault did is undone.
"""
BARE_MAJORITY = "bare_majority"
"""The name of a figure in the proof of a fault's effect: periods in which it only stopped nodes.

Each has its start and end in nanoseconds since the fault began, and these nodes. The record has
them as :attr:`Effect.CONFINED`.
"""

SILENT = "silent"
"""The name of a figure in the proof of a fault's effect: nodes that cannot have answered a call.

The engine compares it with the history, and does not store it.
"""

MADE_UP = "made_up"
"""A figure in the same proof: the functions with answers that no node seems to have given."""
LEAST_MADE_UP = 5
"""While other nodes run, fewer answers may be theirs, and lack data by chance."""

NO_DATA = "no_data"
"""A figure of a power loss that has killed its servers, but found all data folders unused."""

NOT_DONE = "not_done"
"""A key in the figures of :attr:`FaultRecord.healed`.

It is present if the system refused a request that would have undone the fault.
"""


@dataclass(frozen=True, slots=True)
class Proof:
    """Whether something is known to have happened, and the evidence.

    Attributes:
        holds: True if it is known to have happened. False if it did not happen or is unknown.
        words: the evidence, as a clause for reports.
        figures: the counters and readings on which the evidence is based.
    """

    holds: bool
    words: str
    figures: Mapping[str, Value] = field(default_factory=dict)

    def plus(self, words: str, **figures: Value) -> Proof:
        """The same result with ``words`` appended and more figures."""
        return Proof(self.holds, self.words + words, {**self.figures, **figures})


UNCHECKED = Proof(False, "the run ended before the effect was checked", {"unchecked": True})
"""Stored runs contain this proof, and are recognised by it. So its words never change."""
TOO_LATE = Proof(False, "the load ended first", {"too_late": True})


@dataclass(frozen=True, slots=True)
class FaultRecord:
    """What became of a planned fault.

    Times are in nanoseconds since the start of the load. A time is None if the event did not
    happen.

    Attributes:
        asked_ns: the planned start.
        began_ns: when the fault began.
        healing_ns: when the harness began to undo the fault.
        ended_ns: when the harness had undone the fault, or had given up.
        words: what was hit, for reports: ``n1 n2 | n3 n4 n5 (leader was n2)``.
        resolved: what was hit, as JSON data: ``groups``, ``nodes``, ``leader``, …
        took_effect: whether the fault took effect (``took_effect.holds``), and the evidence.
        healed: whether the fault was undone.
        error: why the fault could not be injected or undone.
        effects: what the fault did to the cluster. None until they are recorded. Read them
            through :meth:`spans`.
    """

    id: str
    kind: str
    asked_ns: int
    began_ns: int | None
    ended_ns: int | None
    words: str
    resolved: Mapping[str, Value]
    took_effect: Proof
    healed: Proof
    error: str | None = None
    healing_ns: int | None = None
    effects: tuple[EffectSpan, ...] | None = None

    def spans(self, *kinds: Effect, node: str | None = None) -> list[EffectSpan]:
        """The effects of these kinds, or of all kinds. With ``node``, only those on this node."""
        found = [it for it in self.effects or () if not kinds or it.kind in kinds]
        return [it for it in found if node is None or node in it.nodes]

    def nodes_with(self, *kinds: Effect) -> tuple[str, ...]:
        """The nodes that had one of these effects at some time."""
        return tuple(dict.fromkeys(node for it in self.spans(*kinds) for node in it.nodes))

    def lasting(self, *kinds: Effect) -> list[EffectSpan]:
        """The effects of these kinds that lasted until the harness began to undo the fault."""
        last_ns = self.full_until_ns or FOREVER
        begun = (span for span in self.spans(*kinds) if span.start_ns <= last_ns)
        return [span for span in begun if span.end_ns is None or span.end_ns >= last_ns]

    @property
    def full_until_ns(self) -> int | None:
        """When the fault began to heal, or else ended. From then on, the servers may work again."""
        return self.healing_ns or self.ended_ns

    @property
    def kept_stopped(self) -> frozenset[str]:
        """The nodes that were down or paused until the harness began to undo the fault."""
        return frozenset().union(*(it.nodes for it in self.lasting(Effect.DOWN, Effect.PAUSED)))

    def timed(self, spans: Iterable[EffectSpan]) -> tuple[EffectSpan, ...]:
        """Fills in the missing times of effects from this fault's times.

        Also adds the periods that its proof lists in :data:`BARE_MAJORITY`.
        """
        given = list(spans)
        began_ns = self.asked_ns if self.began_ns is None else self.began_ns
        first_ns = min([began_ns, *(span.start_ns for span in given if span.start_ns)])
        completed = []
        for span in given:
            start_ns = span.start_ns or (first_ns if span.kind in UNTIL_UNDONE else began_ns)
            end_ns = span.end_ns or self._usual_end_ns(span.kind)
            if end_ns:
                end_ns = max(start_ns, end_ns)
            completed.append(replace(span, start_ns=start_ns, end_ns=end_ns))
        periods: Any = self.took_effect.figures.get(BARE_MAJORITY, ())
        for start, end, away in periods:
            completed.append(
                EffectSpan(Effect.CONFINED, away, start_ns=began_ns + start, end_ns=began_ns + end)
            )
        return tuple(completed)

    def _usual_end_ns(self, kind: Effect) -> int | None:
        """When an effect ends that has no end of its own. None if it continues."""
        if kind in DATA_LOSS:
            return None
        if kind in UNTIL_UNDONE:
            return self.ended_ns if self.healed.holds else None
        return self.full_until_ns

    @property
    def only_killed(self) -> bool:
        """Whether a power loss found no files. It can lose data, but tests no disk."""
        return NO_DATA in self.took_effect.figures

    @property
    def effective_kind(self) -> str:
        """The kind of the fault. A power loss without files counts as a kill."""
        return "kill" if self.only_killed else self.kind

    @property
    def had_any_effect(self) -> bool:
        """Whether the fault took effect at least in part. Verdicts need :attr:`took_effect`."""
        return self.took_effect.holds or self.only_killed

    @property
    def is_unchecked(self) -> bool:
        """Whether the run ended during the fault, so that its effect is unknown."""
        return bool(self.took_effect.figures.get("unchecked"))

    @property
    def is_too_late(self) -> bool:
        """Whether the load ended while the fault still waited for a leader or a server."""
        return bool(self.took_effect.figures.get("too_late"))

    @property
    def proven(self) -> bool:
        """Whether the fault is known to have taken effect and to be undone."""
        return self.took_effect.holds and self.healed.holds

    @property
    def hit(self) -> tuple[str, ...]:
        """The nodes that the fault hit. Empty for a partition, which has ``groups`` instead."""
        return _names(self.resolved.get("nodes"))

    def voters(self, nodes: Iterable[str]) -> tuple[str, ...]:
        """Those of a system's nodes whose majority matters for this fault. There may be none."""
        return _names(self.resolved.get(VOTERS, tuple(nodes)))

    @property
    def not_back(self) -> tuple[str, ...]:
        """The servers that did not serve although they had been restarted after the fault."""
        return _names(self.healed.figures.get(NOT_BACK))

    @property
    def undone(self) -> bool:
        """Whether the harness has done its part to undo the fault.

        This is also true if restarted servers do not serve, or if the system refused a request,
        because the system under test is responsible for that.
        """
        return self.healed.holds or bool(self.not_back) or self.refused

    @property
    def refused(self) -> bool:
        """Whether the system refused a request that would have undone the fault."""
        return bool(self.healed.figures.get(NOT_DONE))

    def in_force(self, at_ns: int) -> bool:
        """Whether the fault had begun at ``at_ns`` and had not ended."""
        began = self.began_ns is not None and self.began_ns <= at_ns
        return began and (self.ended_ns is None or at_ns < self.ended_ns)


def unless_contradicted(
    proof: Proof, operations: Sequence[Operation], since_ns: int, cluster: Cluster
) -> Proof:
    """The proof of a fault, unless its :data:`SILENT` nodes served calls after ``since_ns``.

    Then the result is a failed proof that names the likely mistake in the set-up or the client.
    """
    figures = dict(proof.figures)
    silent = {*_names(figures.pop(SILENT, None))}
    proof = Proof(proof.holds, proof.words, figures)
    if not silent:
        return proof
    later = (op for op in operations if op.start > since_ns)
    answered = (op for op in later if is_answer(op.outcome, op.error))
    served = [op for op in answered if not op.call.function.local]
    are_all_silent = silent.issuperset(cluster.nodes)
    if not are_all_silent:
        served = [op for op in served if op.node in silent]
        # A driver that finds other nodes may use a shared connection to them unnoticed.
        if served and any((op.node or "").endswith(OR_PEER) for op in operations):
            return proof
    if not served:
        return proof
    methods = tuple(sorted({op.call.f for op in served}))
    words = (
        f"{' '.join(sorted(silent))} should have been silent, but the client's {listed(methods)} "
        f"answered {counted(len(served), 'new call')}. "
    )
    may_be_real = _may_be_real(served, operations)
    if may_be_real:
        words += (
            "The fault hit another program than the one that the client calls, or the client uses "
            "a cache, or other nodes without node.seeds() or {nodes:PORT}"
        )
    else:
        words += "The client seems to hide errors. If a request fails, it must raise an exception"
    if are_all_silent or (len(served) >= LEAST_MADE_UP and not may_be_real):
        figures[MADE_UP] = methods
    return Proof(False, words, figures)


def _may_be_real(answers: Sequence[Operation], operations: Sequence[Operation]) -> bool:
    """Whether a server may have given these answers, because they have data or their writes show.

    A client that hides an error has no data to return, and its write has no effect.
    """
    writes = {(done.call.key, written(done)) for done in answers if done.outcome is Outcome.OK}
    read_values = (
        (read.call.key, value)
        for read in operations
        if read.result
        for value in (read.result if isinstance(read.result, tuple) else (read.result,))
    )
    return any(map(_has_data, answers)) or not writes.isdisjoint(read_values)


def _has_data(answer: Operation) -> bool:
    """Whether an answer contains a value that is neither empty nor zero."""
    if answer.call.f == TXN:
        return any(found for f, _, found in as_steps(answer.result) if f in READING)
    return any(answer.result) if isinstance(answer.result, tuple) else bool(answer.result)


def _names(data: Value) -> tuple[str, ...]:
    return tuple(map(str, data)) if isinstance(data, tuple) else ()

"""The state of a run while it continues. The console views show it."""

from __future__ import annotations

from collections import Counter, deque
from dataclasses import dataclass, field

from harness.analysis.reachability import cut_off
from harness.core.events import (
    LOAD,
    Checked,
    FaultChanged,
    JudgedSoFar,
    LoadBegan,
    NodesSampled,
    OperationEnded,
    PhaseBegan,
    RunEvent,
    RunStarted,
)
from harness.core.faults import FaultRecord
from harness.core.operations import Outcome
from harness.core.plan import Plan
from harness.core.protocols import NodeStatus
from harness.core.units import SECOND
from harness.core.verdict import CheckResult
from harness.reports.figures import quantile

RECENT = 1000
"""The number of recent answers from which the latencies and the rate are computed."""


@dataclass(slots=True)
class Progress:
    """Collects figures from the events of a run. Times are run nanoseconds."""

    plan: Plan | None = None
    at_ns: int = 0
    phase: str = "set-up"
    counts: Counter[Outcome] = field(default_factory=Counter)
    statuses: dict[str, NodeStatus] = field(default_factory=dict)
    faults: dict[str, FaultRecord] = field(default_factory=dict)
    results: list[CheckResult] = field(default_factory=list)
    so_far: JudgedSoFar | None = None
    _is_sampled: bool = False
    """Whether the nodes are asked for their roles. Many clients cannot do that."""
    _latencies: deque[int] = field(default_factory=lambda: deque(maxlen=RECENT))
    _answers: deque[int] = field(default_factory=lambda: deque(maxlen=RECENT))

    def see(self, event: RunEvent) -> None:
        """Updates the figures with an event."""
        match event:
            case OperationEnded():
                self.at_ns = at_ns = event.at_ns
                operation = event.operation
                self._answers.append(at_ns)
                self.counts[operation.outcome] += 1
                if operation.outcome is Outcome.OK:
                    self._latencies.append((operation.end or at_ns) - operation.start)
            case RunStarted(plan) | LoadBegan(plan=Plan() as plan):
                self.plan = plan
            case PhaseBegan(at_ns, phase):
                self.at_ns = at_ns
                self.phase = phase
            case NodesSampled(at_ns, statuses):
                self.at_ns = at_ns
                self._is_sampled = True
                self.statuses = {status.node: status for status in statuses}
            case FaultChanged(at_ns, record):
                self.at_ns = at_ns
                self.faults[record.id] = record
            case JudgedSoFar(at_ns):
                self.at_ns = at_ns
                self.so_far = event
            case Checked(at_ns, result):
                self.at_ns = at_ns
                self.results.append(result)

    @property
    def share(self) -> float:
        """The part of the load's time that has passed, 0 to 1."""
        if self.plan is None or self.phase == "set-up":
            return 0.0
        if self.phase not in LOAD:
            return 1.0
        return min(1.0, max(0.0, self.at_ns / (self.plan.spec.time_limit_s * SECOND)))

    def rate(self) -> float:
        """Answers per second, over the last five seconds or the last :data:`RECENT` answers."""
        since = self.at_ns - 5 * SECOND
        recent = sum(1 for at_ns in self._answers if at_ns > since)
        seconds = min(5.0, max(self.at_ns / SECOND, 0.2))
        if recent == RECENT:
            seconds = max(1, self.at_ns - self._answers[0]) / SECOND
        return recent / seconds

    def quantile(self, share: float) -> int | None:
        """A quantile of the latencies of recent successful operations, in nanoseconds."""
        return quantile(sorted(self._latencies), share)

    def active(self) -> tuple[FaultRecord, ...]:
        """The faults that are in force."""
        return tuple(
            fault
            for fault in self.faults.values()
            if fault.began_ns is not None and fault.ended_ns is None and fault.error is None
        )

    def role(self, node: str) -> tuple[str, str]:
        """The role of a node, and details: ``("LEADER ?", "term 3  cut off")``.

        The question mark means that another leader has a higher term.
        """
        nodes = self.plan.nodes if self.plan else ()
        connection = "cut off" if cut_off(self.active(), nodes, node) else ""
        status = self.statuses.get(node)
        if status is None:
            return "no answer" if self._is_sampled else "", connection
        terms = [other.term for other in self.statuses.values() if other.role == "leader"]
        role = status.role
        if role == "leader":
            role = "LEADER ?" if status.term < max(terms) else "LEADER"
        return role, f"term {status.term}  {connection}".rstrip()

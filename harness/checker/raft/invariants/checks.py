"""Turns each invariant into a check of a run. All of them share one pass over the traces."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import ClassVar

from harness.checker.anomalies.results import counted, listed, sentence_of
from harness.checker.raft.invariants.invariant import Invariant
from harness.checker.raft.invariants.monitor import InvariantMonitor
from harness.checker.search.limits import Budget, LimitReached
from harness.core.cluster.machine_clocks import uncertainty_ns
from harness.core.faults import Effect
from harness.core.findings import kind_of
from harness.core.operations import Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.units import show_ms
from harness.core.util.gc_control import gc_disabled
from harness.core.values import Value
from harness.core.verdict import IDLE, REMARK, REPEATED, Anomaly, CheckResult, Verdict
from harness.traces.reader import TraceDamage, merged
from harness.traces.shapes import OPTIONAL


@dataclass(frozen=True, slots=True)
class TraceCheck:
    """Checks one invariant of :class:`~harness.checker.raft.invariants.monitor.InvariantMonitor`.

    If the traces are damaged or incomplete, the verdict is UNKNOWN, unless the readable part
    already shows a violation.
    """

    name: str
    description: str

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check. The traces are read only once for all invariants."""
        traces = _pass(evidence, limits)
        watch, invariant = traces.watch, traces.watch.invariants[self.name]
        figures: dict[str, Value] = {
            "trace_lines": watch.lines,
            "looked_at": invariant.checked,
            "violations": invariant.count,
        }
        if self.name == "log-matching" and (repeated := watch.repeated()):
            figures[REPEATED] = repeated
        traced = len(watch.nodes) - len(watch.silent())
        scope = f"{invariant.words()} in the traces of {counted(traced, 'node')}"
        if watch.uncertainty_ns:
            scope += f" (clock error up to {show_ms(watch.uncertainty_ns)})"
        if invariant.count:
            reason = f"{invariant.count:,} × {kind_of(invariant.found[0][0].kind)} in {scope}"
            found = tuple(_with_writes(invariant, evidence))
            return CheckResult(self.name, Verdict.INVALID, reason, found, figures, traces.limit)
        if unproven := traces.problem or invariant.lacks:
            reason = f"{unproven}; nothing wrong in {scope}"
            return CheckResult(self.name, Verdict.UNKNOWN, reason, (), figures, traces.limit)
        if not invariant.checked:
            reason = f"nothing to check: {scope}"
            return CheckResult(self.name, Verdict.UNKNOWN, reason, figures=figures)
        return CheckResult(self.name, Verdict.VALID, f"{scope}: nothing wrong", figures=figures)


INVARIANTS = tuple(
    TraceCheck(name, it.description) for name, it in InvariantMonitor(()).invariants.items()
)
"""The checks of all invariants."""


class UnplannedTraceCheck(TraceCheck):
    """Checks the traces of a system that did not announce any.

    The file may have another format, or only some events. This leaves the run's verdict as it is.
    """

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check. A remark says why the traces could not be read."""
        result, traces = super().check(evidence, limits), _pass(evidence, limits)
        if result.verdict is not Verdict.UNKNOWN or result.limit:
            return result
        remark = f"The traces were not checked: {traces.problem}." if traces.problem else ""
        figures = {**result.figures, IDLE: True, REMARK: remark}
        return replace(result, verdict=Verdict.VALID, figures=figures)


def unplanned(planned: Collection[str], evidence: Evidence) -> list[UnplannedTraceCheck]:
    """The checks for traces that none of the ``planned`` checks reads.

    ``pre-vote`` is left out, because Raft does not require pre-votes.
    """
    if not evidence.traces or any(it.name in planned for it in INVARIANTS):
        return []
    return [
        UnplannedTraceCheck(it.name, it.description) for it in INVARIANTS if it.name != "pre-vote"
    ]


class _Pass:
    """The result of reading the traces once.

    ``problem`` says why the traces prove nothing. None if they are usable.
    """

    last: ClassVar[_Pass | None] = None
    """The last pass, which all checks of a run use."""

    def __init__(self, key: tuple[object, ...], evidence: Evidence, limits: Limits) -> None:
        budget = Budget(limits)
        unseen = [node for node in evidence.nodes if node not in evidence.traces]
        torn = [node for fault in evidence.faults for node in fault.nodes_with(Effect.TAIL_LOST)]
        error_ns = uncertainty_ns(evidence.clocks)
        watch = InvariantMonitor(evidence.nodes, unseen, torn, evidence.origin_ns, error_ns)
        self.key, self.traces, self.watch = key, evidence.traces, watch
        self.problem: str | None = None
        self.limit: str | None = None
        try:
            with gc_disabled():
                for line in merged(evidence.traces, evidence.clocks, skip=OPTIONAL):
                    watch.line(line)
                    if watch.lines % 1024 == 0:
                        budget.check()
        except LimitReached as reached:
            self.limit = reached.words
            self.problem = f"gave up after {reached.words}"
        except (TraceDamage, OSError) as error:
            self.problem = str(error)
        if self.problem is None and watch.silent():
            self.problem = f"no trace of {listed(watch.silent())}"
        if self.problem is None:
            watch.finish()


def _pass(evidence: Evidence, limits: Limits) -> _Pass:
    """Reads the traces, or returns the last result if nothing has changed since."""
    key = (evidence.nodes, evidence.clocks, limits, *map(_stamp, evidence.traces.values()))
    last = _Pass.last
    if last is None or last.traces is not evidence.traces or last.key != key:
        last = _Pass.last = _Pass(key, evidence, limits)
    return last


def _stamp(path: Path) -> tuple[int, int] | None:
    try:
        status = path.stat()
    except OSError:
        return None
    return status.st_size, status.st_mtime_ns


def _with_writes(invariant: Invariant, evidence: Evidence) -> Iterator[Anomaly]:
    """The violations. Those about an acknowledgement get the client's operation."""
    acknowledged = (it for it in evidence.history.operations if it.outcome is Outcome.OK)
    writes = {it.position: it for it in acknowledged if it.call.function.changes}
    for anomaly, index in invariant.found:
        if index is not None and (write := writes.get(index)):
            steps = sentence_of(write), *anomaly.steps
            yield replace(anomaly, operations=(write.index,), culprit=write.index, steps=steps)
        else:
            yield anomaly

"""Turns each invariant into a check of a run. All of them share one pass over the traces."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from harness.checker.checks.results import counted, listed, sentence_of
from harness.checker.invariants.invariant import Violation
from harness.checker.invariants.watch import InvariantMonitor
from harness.checker.search.limits import Budget, LimitReached
from harness.core.findings import finding
from harness.core.gc_control import gc_disabled
from harness.core.machine_clocks import uncertainty_ns
from harness.core.operations import Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.units import show_ms
from harness.core.values import Value
from harness.core.verdict import IDLE, REMARK, REPEATED, Anomaly, CheckResult, Moment, Verdict
from harness.traces.reader import Decoder, TraceDamage, merged


@dataclass(frozen=True, slots=True)
class TraceCheck:
    """Checks one invariant of :class:`~harness.checker.invariants.watch.InvariantMonitor`.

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
            reason = f"{invariant.count:,} × {finding(invariant.found[0].kind)} in {scope}"
            found = _anomalies(invariant.found, evidence)
            return CheckResult(self.name, Verdict.INVALID, reason, found, figures, traces.limit)
        unproven = traces.problem or watch.lacks(self.name)
        if unproven is not None:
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


@dataclass(frozen=True, slots=True)
class _Pass:
    """The result of reading the traces once.

    ``problem`` says why the traces prove nothing. None if they are usable.
    """

    key: tuple[object, ...]
    traces: Mapping[str, Path]
    watch: InvariantMonitor
    problem: str | None
    limit: str | None


FAST_JSON = Decoder(
    msgspec.json.Decoder().decode, (msgspec.DecodeError, UnicodeDecodeError, RecursionError)
)


class _Cache:
    """Keeps the result of the last pass over the traces, because all checks of a run use it."""

    last: _Pass | None = None


def _pass(evidence: Evidence, limits: Limits) -> _Pass:
    """Reads the traces, or returns the last result if nothing has changed since."""
    key = (evidence.nodes, evidence.clocks, limits, *map(_stamp, evidence.traces.values()))
    last = _Cache.last
    if last is None or last.traces is not evidence.traces or last.key != key:
        last = _Cache.last = _read(key, evidence, limits)
    return last


def _stamp(path: Path) -> tuple[int, int] | None:
    try:
        status = path.stat()
    except OSError:
        return None
    return status.st_size, status.st_mtime_ns


def _read(key: tuple[object, ...], evidence: Evidence, limits: Limits) -> _Pass:
    budget = Budget(limits)
    unseen = [node for node in evidence.nodes if node not in evidence.traces]
    torn = [
        node
        for fault in evidence.faults
        if fault.kind == "disk" and fault.resolved.get("how") in ("truncate", "torn")
        for node in fault.hit
    ]
    watch = InvariantMonitor(evidence.nodes, unseen, torn, uncertainty_ns(evidence.clocks))
    problem: str | None = None
    limit: str | None = None
    try:
        with gc_disabled():
            for line in merged(evidence.traces, FAST_JSON, evidence.clocks, messages=False):
                watch.line(line)
                if watch.lines % 1024 == 0:
                    budget.check()
    except LimitReached as reached:
        limit = reached.words
        problem = f"gave up after {reached.words}"
    except (TraceDamage, OSError) as error:
        problem = str(error)
    except (KeyError, IndexError, TypeError, ValueError) as error:
        problem = f"a trace line has the wrong shape: {type(error).__name__} {error}"
    if problem is None and watch.silent():
        problem = f"no trace of {listed(watch.silent())}"
    if problem is None:
        watch.finish()
    return _Pass(key, evidence.traces, watch, problem, limit)


def _anomalies(found: list[Violation], evidence: Evidence) -> tuple[Anomaly, ...]:
    """Converts violations to anomalies, with times since the start of the run.

    An anomaly about an acknowledged write includes the client's operation.
    """
    positions = _acknowledged_writes(evidence)
    origin = evidence.origin_ns

    def anomaly(violation: Violation) -> Anomaly:
        operation = None if violation.index is None else positions.get(violation.index)
        call = () if operation is None else (sentence_of(operation),)
        steps = tuple(f"{words} at {(t - origin) / 1e9:.3f} s." for t, words in violation.steps)
        return Anomaly(
            kind=violation.kind,
            sentence=violation.sentence,
            operations=() if operation is None else (operation.index,),
            culprit=None if operation is None else operation.index,
            steps=steps or (*call, violation.sentence),
            at_ns=violation.t - origin,
            moments=tuple(
                Moment(words.partition(" ")[0], t - origin)
                for t, words in violation.steps or ((violation.t, violation.node),)
            ),
            disks=violation.disks,
        )

    return tuple(map(anomaly, found))


def _acknowledged_writes(evidence: Evidence) -> Mapping[int, Operation]:
    """Log index → the acknowledged write at this index."""
    return {
        operation.position: operation
        for operation in evidence.history.operations
        if operation.position is not None
        and operation.outcome is Outcome.OK
        and operation.call.f not in ("read", "get")
    }

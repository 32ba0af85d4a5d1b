"""The part of ``outages`` about a majority that a fault has spared, which must take a write."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from harness.analysis.lasting_delays import delay_doubt
from harness.analysis.overload import unjudged
from harness.analysis.reachability import owing_majority
from harness.analysis.service import WRITE, called_node
from harness.checker.anomalies.results import listed
from harness.checker.service.excuses import Excuses
from harness.checker.service.questions import is_violation, other_design, question
from harness.columns.selections import called_within
from harness.core import findings
from harness.core.faults import PART_OF, FaultRecord
from harness.core.observations import is_acknowledged
from harness.core.plan import Plan
from harness.core.protocols import Evidence
from harness.core.units import FOREVER, SECOND
from harness.core.verdict import Anomaly, CheckResult, Sign, Verdict
from harness.core.walks import long_name


class Silence(NamedTuple):
    """A fault during which its majority took no write in time."""

    fault: FaultRecord
    nodes: Collection[str]
    since_ns: int
    until_ns: int

    @property
    def sentence(self) -> str:
        return (
            f"{listed(sorted(self.nodes))} were connected during {long_name(self.fault)} "
            f"({self.fault.words}), but took no write within "
            f"{(self.until_ns - self.since_ns) / SECOND:g} s."
        )


def with_failovers(
    result: CheckResult, evidence: Evidence, excuses: Excuses, exit_ns: int
) -> CheckResult:
    """Adds the first missing failover. From ``exit_ns`` on, a further server may be down."""
    plan = evidence.plan
    assert plan
    if result.anomalies or not plan.promises.owes_failover:
        return result
    silence = next(_silences(evidence, plan, excuses, exit_ns), None)
    if silence is None:
        return result
    reason = silence.sentence.removesuffix(".")
    delays = delay_doubt(plan, is_promised="max_outage_s" in plan.spec.given)
    if excuse := delays or excuses.for_silence(silence.since_ns, silence.until_ns):
        return unjudged(result, f"{reason}. But {excuse}")
    if not is_violation(Sign.NO_FAILOVER, plan):
        doubts = (question(Sign.NO_FAILOVER, silence.sentence, plan), *result.doubts)
        return replace(result, verdict=Verdict.UNKNOWN, reason=reason, doubts=doubts)
    design = other_design(Sign.NO_FAILOVER, plan)
    sentence = f"{silence.sentence} This is the limit of --recovery-timeout. {design}"
    anomaly = Anomaly(
        findings.NO_SERVICE, sentence.rstrip(), at_ns=silence.until_ns, unserved=WRITE
    )
    return replace(result, verdict=Verdict.INVALID, reason=reason, anomalies=(anomaly,))


def _silences(evidence: Evidence, plan: Plan, excuses: Excuses, exit_ns: int) -> Iterator[Silence]:
    """Yields the faults during which a spared majority took no write within the limit.

    A fault counts only if it was the only one for the whole limit, and if no server had exited. The
    parts of a walk are left out, because a walk makes its own demands.
    """
    limit_ns = round(plan.promises.failover_limit_s(plan.spec.recovery_timeout_s) * SECOND)
    for fault in evidence.faults:
        majority = owing_majority(fault, plan.nodes, plan.promises)
        if not (majority and limit_ns and fault.took_effect.holds) or PART_OF in fault.resolved:
            continue
        since_ns = fault.began_ns or 0
        until_ns = since_ns + limit_ns
        if min(exit_ns, _alone_until(fault, evidence.faults)) < until_ns:
            continue
        healing_ns = fault.healing_ns or FOREVER
        if any(since_ns <= at_ns <= healing_ns for at_ns in excuses.clients.taken_over_ns):
            continue  # The majority has served clients in a new process.
        called_nodes = {*majority} & {*plan.called_nodes} or {*plan.called_nodes}
        calls = called_within(evidence.history.operations, [(since_ns, until_ns)])
        writes = [
            call
            for call in calls
            if call.call.function.changes and called_node(call) in called_nodes
        ]
        answers_ns = (
            call.end or 0 for call in writes if is_acknowledged(call, called_nodes, since_ns)
        )
        # An early call may wait for the old leader, although a new one would answer.
        last_quarter_ns = until_ns - limit_ns // 4
        late_writes = [call for call in writes if call.start >= last_quarter_ns]
        is_unanswered = min(answers_ns, default=FOREVER) > until_ns
        if is_unanswered and {*map(called_node, late_writes)} == called_nodes:
            yield Silence(fault, majority, since_ns, until_ns)


def _alone_until(fault: FaultRecord, faults: Sequence[FaultRecord]) -> int:
    """Until when a fault was the only one in force. One that was not undone stays in force."""
    until_ns = fault.healing_ns or 0
    began_ns = fault.began_ns or 0
    for other in faults:
        was_undone_before = other.healed.holds and (other.ended_ns or FOREVER) <= began_ns
        has_acted = other.began_ns is not None or other.ended_ns is not None
        if other is not fault and has_acted and not was_undone_before:
            until_ns = min(until_ns, other.asked_ns)
    return until_ns

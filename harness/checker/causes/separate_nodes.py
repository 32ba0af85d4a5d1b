"""The rule for nodes that never formed one cluster.

It needs two signs. The servers of some groups never sent data to each other, and the calls of each
group pass the failed checks alone. The first sign also fits a system whose clients replicate, and
the second one fits a broken replication.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from harness.checker.checks.registry import CHECKERS
from harness.core.cluster.set_up_signs import SetUpSigns
from harness.core.errors import UsageError
from harness.core.operations import History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.results.causes import SEPARATE_NODES, Cause
from harness.core.run import RunRecord
from harness.core.units import FOREVER
from harness.core.verdict import Anomaly, Verdict

EARLY_CALLS = 200
"""The rule tries this many calls first, so that it costs little in a real cluster."""
LEAST_CALLS = 20
_LIMITS = Limits(time_s=2)
_ADVICE = "Check the addresses and ports in each server's list of members."


def separate_nodes(record: RunRecord, anomaly: Anomaly, signs: SetUpSigns) -> Cause | None:
    """Rule: the set-up explains all wrong answers. With weaker evidence, the cause has no id."""
    nodes = record.plan.nodes if record.plan else ()
    groups = signs.groups or [(node,) for node in nodes]
    failed = [
        result for result in record.results if result.anomalies and result.checker in CHECKERS
    ]
    if len(groups) < 2 or not any(anomaly in result.anomalies for result in failed):
        return None
    checks = [result.checker for result in failed]
    early = _early_calls(record)
    if not _pass_alone(record, checks, early, groups):
        return None
    is_broken_early = Verdict.INVALID in _verdicts(record, checks, early)
    were_silent = bool(signs.groups)
    if not (were_silent or (is_broken_early and len(early) >= LEAST_CALLS)):
        return None
    explains_all = _pass_alone(record, checks, record.history.operations, groups)
    if were_silent and explains_all:
        words = (
            f"The nodes never formed one cluster: {signs.silence}, and the answers of each part "
            f"are correct on their own. {_ADVICE}"
        )
        return Cause(SEPARATE_NODES, evidence=(words,))
    if were_silent and is_broken_early:
        words = (
            f"The nodes never formed one cluster: {signs.silence}. {_ADVICE} This may not explain "
            "every violation of the run."
        )
    elif explains_all:
        words = (
            "From the start, each node answered as if it were alone. Either the replication does "
            "not work, or the nodes have not joined."
        )
    else:
        return None
    return Cause(evidence=(words,))


def _early_calls(record: RunRecord) -> list[Operation]:
    """The history up to the first fault, with at most :data:`EARLY_CALLS` calls.

    A call that was still in progress at that moment has an unknown outcome.
    """
    calls = record.history.operations[: EARLY_CALLS + 1]
    start_of_next_call = [call.start for call in calls[EARLY_CALLS:]]
    until_ns = min([FOREVER, *start_of_next_call, *(fault.asked_ns for fault in record.faults)])
    return [
        call
        if call.end is not None and call.end < until_ns
        else replace(call, outcome=Outcome.INFO, end=None, result=None, position=None)
        for call in calls
        if call.start < until_ns
    ]


def _pass_alone(
    record: RunRecord,
    checks: Collection[str],
    calls: Sequence[Operation],
    groups: Collection[Collection[str]],
) -> bool:
    """Whether the calls of each group pass all these checks without those of other groups."""
    nodes = {node for group in groups for node in group}
    if any(call.outcome is Outcome.OK and call.node not in nodes for call in calls):
        return False  # It is unknown which node has answered.
    # A call without an answer and without a node may have reached any group.
    parts = (
        [call for call in calls if call.node in group or call.node not in nodes] for group in groups
    )
    return all(_verdicts(record, checks, part) == {Verdict.VALID} for part in parts if part)


def _verdicts(
    record: RunRecord, checks: Collection[str], calls: Sequence[Operation]
) -> set[Verdict]:
    evidence = Evidence(History(calls), model=record.model)
    try:
        return {CHECKERS[name].check(evidence, _LIMITS.from_now()).verdict for name in checks}
    except UsageError:
        return {Verdict.UNKNOWN}

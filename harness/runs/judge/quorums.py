"""What a verdict adds if a violation may be milder than it sounds."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from harness.analysis.dead_servers import exit_times
from harness.analysis.service import called_node
from harness.checker.anomalies.losses import FOR_GOOD, UNPROVEN
from harness.checker.anomalies.results import listed
from harness.columns.selections import of_form
from harness.core import findings
from harness.core.errors import UsageError
from harness.core.operations import is_answer
from harness.core.protocols import Evidence, Limits
from harness.core.run import RunRecord
from harness.core.verdict import (
    FRESH_READS,
    LINEARIZABLE,
    LIVENESS,
    READ_AFTER_WRITE,
    CheckResult,
    Verdict,
    gravity,
)

HINT_S = 2.0
_REPLACED = frozenset({LINEARIZABLE, "set", "counter"})
"""The checks that the promise of quorum stores replaces."""
_OF_A_MINORITY = {
    findings.LOST_WRITE: findings.STALE_READ,
    findings.LOST_ELEMENT: findings.STALE_READ,
    findings.LOST_ADDITION: findings.STALE_READ,
    findings.VANISHED_ELEMENT: findings.STALE_READ,
    findings.DIRTY_READ: findings.CONTRADICTORY_READS,
}
"""What final reads prove if no majority runs. A node may then not even apply its own log."""


def quorum_remarks(record: RunRecord, results: Sequence[CheckResult]) -> Iterator[str]:
    """Sentences about nodes that may still have lost data, and about a promise that holds."""
    anomalies = [anomaly for result in results for anomaly in result.anomalies]
    is_lost = any(gravity(one.kind) == findings.Severity.LOST for one in anomalies)
    if is_lost or any(UNPROVEN in result.figures for result in results):
        if nodes := _unread_nodes(record, results):
            yield (
                f"The data may still be in the files of {listed(nodes)}, which answered no "
                "final read."
            )
    elif _keeps_read_after_write(record, results):
        yield (
            "The history keeps a weaker promise. If the system does not claim to be "
            f"linearizable, pass --promise {READ_AFTER_WRITE}."
        )


def with_unread_nodes(
    result: CheckResult, record: RunRecord, of_engine: Sequence[CheckResult]
) -> CheckResult:
    """Withdraws the claim that lost data is gone for good, if a node may still have it."""
    if not result.anomalies:
        return result
    unread = _unread_nodes(record, of_engine)
    if not unread:
        return result

    def milder(words: str) -> str:
        return words.replace(FOR_GOOD, "missing at each node that answered")

    anomalies = tuple(replace(one, sentence=milder(one.sentence)) for one in result.anomalies)
    result = replace(result, reason=milder(result.reason), anomalies=anomalies)
    assert record.plan
    dead = exit_times(replace(record, results=tuple(of_engine))).keys() & unread
    majority_runs = 2 * len(dead) < len(record.plan.nodes)
    if majority_runs or record.plan.spec.promise not in FRESH_READS:
        return result
    return _as_stale(result)


def _as_stale(result: CheckResult) -> CheckResult:
    """The result without the claim that data is gone. Transactions have their own proofs."""
    claims = [anomaly for anomaly in result.anomalies if anomaly.kind in _OF_A_MINORITY]
    if not claims or any(claim.transactions for claim in claims):
        return result
    anomalies = tuple(
        replace(anomaly, kind=_OF_A_MINORITY.get(anomaly.kind, anomaly.kind))
        for anomaly in result.anomalies
    )
    loss_figures = {kind.replace(" ", "_") for kind in _OF_A_MINORITY}
    figures = {name: value for name, value in result.figures.items() if name not in loss_figures}
    figures[UNPROVEN] = len(claims)
    return replace(result, reason=anomalies[0].sentence, anomalies=anomalies, figures=figures)


def _unread_nodes(record: RunRecord, results: Sequence[CheckResult]) -> list[str]:
    """The nodes without an answer to a final read, if the cluster has not recovered.

    After a recovery, such a node is a follower that leaves all reads to its leader.
    """
    if record.plan is None:
        return []
    liveness = next((result for result in results if result.checker == LIVENESS), None)
    if liveness is None or liveness.verdict is Verdict.VALID:
        return []
    finals = of_form(record.history.operations, lambda call: call.final)
    answered = {called_node(read) for read in finals if is_answer(read.outcome, read.error)}
    failed_starts = (one for one in liveness.anomalies if one.kind == findings.DOES_NOT_START_AGAIN)
    not_started = {node for anomaly in failed_starts for node in anomaly.nodes}
    nodes = {*record.plan.called_nodes, *not_started}
    return sorted(nodes - answered)


def _keeps_read_after_write(record: RunRecord, results: Sequence[CheckResult]) -> bool:
    """Whether a history with violations still keeps the weaker promise read-after-write.

    Only a user's own system may have this promise, and none with a compare-and-set.
    """
    broken = {result.checker for result in results if result.anomalies}
    if not (broken and broken <= _REPLACED and record.plan and record.plan.spec.client):
        return False
    if len(record.plan.nodes) == 1 or "cas" in record.history.called():
        return False
    from harness.checker.checks.read_after_write import ReadAfterWriteCheck  # Few runs need it.

    with suppress(UsageError):
        evidence = Evidence(record.history, model=record.model)
        result = ReadAfterWriteCheck().check(evidence, Limits().at_most(HINT_S))
        return result.verdict is Verdict.VALID
    return False

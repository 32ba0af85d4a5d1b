"""What a verdict adds if a violation may be milder than it sounds."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

from harness.checker.anomalies.results import listed
from harness.core import findings
from harness.core.errors import UsageError
from harness.core.protocols import Evidence, Limits
from harness.core.run import RunRecord
from harness.core.verdict import LINEARIZABLE, READ_AFTER_WRITE, CheckResult, Verdict

HINT_S = 2.0
_REPLACED = frozenset({LINEARIZABLE, "set", "counter"})
"""The checks that the promise of quorum stores replaces."""


def quorum_remarks(record: RunRecord, results: Sequence[CheckResult]) -> Iterator[str]:
    """Sentences about nodes that may still have lost data, and about a promise that holds."""
    anomalies = [anomaly for result in results for anomaly in result.anomalies]
    if any(findings.finding(one.kind).severity is findings.Severity.LOST for one in anomalies):
        failed = (one for one in anomalies if one.kind == findings.DOES_NOT_START_AGAIN)
        if nodes := sorted({node for one in failed for node in one.nodes}):
            yield f"The data may still be in the files of {listed(nodes)}, which did not start."
    elif _keeps_read_after_write(record, results):
        yield (
            "Each read reflects the writes that were acknowledged before it. If the system "
            f"promises only that, as quorum stores do, pass --promise {READ_AFTER_WRITE}."
        )


def _keeps_read_after_write(record: RunRecord, results: Sequence[CheckResult]) -> bool:
    """Only a user's own system may have this promise, and none with a compare-and-set."""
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

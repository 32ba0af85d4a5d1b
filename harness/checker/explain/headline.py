"""The headline of a failed run: its most severe violation."""

from __future__ import annotations

from collections.abc import Sequence

from harness.checker.anomalies.losses import KINDS, UNPROVEN
from harness.checker.anomalies.results import counted, stale_words
from harness.columns.selections import samples
from harness.core.faults import Effect
from harness.core.findings import LOST_RECORD, STALE_READ, Severity, kind_of
from harness.core.isolation import ISOLATION_LEVELS, level_words
from harness.core.operations import PLAIN_READS, History, Outcome
from harness.core.results.titles import harm_words
from harness.core.run import RunRecord
from harness.core.verdict import LEVELS, Anomaly, CheckResult, Verdict, gravest

NO_LOSS = " This run saw no loss."

_OPENING = {"A", "After", "At", "In", "No", "On", "Process", "Processes", "The", "Two"}
"""First words of a sentence that are written in lower case after a colon.

All other first words stay as they are, because they may be names.
"""


def headline(
    name: str, results: Sequence[CheckResult], history: History, *, tried_loss: bool = False
) -> str:
    """A sentence like ``redis lost data: 778 of 2,463 acknowledged additions are gone for good.``

    Args:
        name: the system under test.
        results: the results of all checks. At least one of them found a violation.
        history: if its final reads succeeded, the headline can say that no loss was seen.
        tried_loss: that also needs a fault that could lose data. See :func:`restarted_all`.
    """
    result, anomaly = gravest(results) or (None, None)
    if result is None or anomaly is None:
        (reason, *_) = (it.reason for it in results if it.verdict is Verdict.INVALID)
        return f"{reason.removesuffix('.')}."
    if result.checker in ISOLATION_LEVELS:
        return _of_transactions(name, result, anomaly)
    match result.figures.get("lost_record"), result.figures.get("records"):
        # The total has only the records with a known offset.
        case int(lost), int(total) if anomaly.kind == LOST_RECORD and lost <= total:
            return f"{name} lost data: {lost:,} of {counted(total, 'record')} disappeared."
    first, space, rest = anomaly.sentence.rstrip(".").partition(" ")
    found = f"{first.lower() if first in _OPENING else first}{space}{rest}"
    harm = harm_words(anomaly.kind, result.checker)
    words = f"{name} {harm}: {found}"
    if anomaly.sentence.lower().startswith(anomaly.kind):  # "Not sequential: process 1 …"
        words = f"{name} {harm}. {anomaly.sentence.rstrip('.')}"
    if anomaly.kind in KINDS or UNPROVEN in result.figures:
        stale = stale_words(result.figures)
        return f"{words}; {stale}." if stale else f"{words}."
    unseen = NO_LOSS if tried_loss and _looked_for_losses(history) else ""
    if anomaly.kind == STALE_READ and (stale := stale_words(result.figures)):
        return f"{name} {kind_of(STALE_READ).headline}: {stale}. {anomaly.sentence}{unseen}"
    alike = result.figures.get(anomaly.kind.replace(" ", "_"), result.figures.get("violations"))
    if not isinstance(alike, int):
        alike = sum(it.kind == anomaly.kind for it in result.anomalies)
    # The levels are decided for each key, and each key has at most one violation.
    on_keys = f"also on {counted(alike - 1, 'more key')}"
    like = on_keys if result.checker in LEVELS else f"{alike - 1:,} more like it"
    more = f" ({like})" if alike > 1 else ""
    return f"{words}{more}.{unseen}"


def _of_transactions(name: str, result: CheckResult, anomaly: Anomaly) -> str:
    """Names the level, and says what the anomaly means. The report adds the level that was kept."""
    kind, level = kind_of(anomaly.kind), level_words(result.checker)
    did = f"broke the isolation level {level}"
    if kind.severity is Severity.LOST:
        did = "lost data"
    elif (asked := result.figures.get("asked", result.checker)) != result.checker:
        did = f"at {level_words(str(asked))} did not keep the level {level}"
    meaning, counts = kind.explanation.rstrip("."), result.figures.get("found", kind)
    return f"{name} {did}: {meaning[:1].lower()}{meaning[1:]} ({counts})."


def restarted_all(record: RunRecord) -> bool:
    """Whether all nodes were down at once. Otherwise even data in memory survives the run."""
    spans = [span for fault in record.ordinary_faults for span in fault.spans(Effect.DOWN)]

    def down_at(at_ns: int) -> set[str]:
        lasting = (span for span in spans if span.start_ns <= at_ns <= (span.end_ns or at_ns))
        return {node for span in lasting for node in span.nodes}

    plan = record.plan
    return plan is not None and any(down_at(span.start_ns) >= {*plan.nodes} for span in spans)


def _looked_for_losses(history: History) -> bool:
    """Whether there were final reads, and all of them succeeded."""
    last = [it for it in samples(history.operations) if it.final]
    return bool(last) and all(it.outcome is Outcome.OK and it.call.f in PLAIN_READS for it in last)

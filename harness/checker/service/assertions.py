"""The check ``assertions``: a false ``always`` or a reached ``unreachable`` is a violation.

Servers also assert that their disk works. So a failure is only mentioned if the harness had just
made the disk of this node fail.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from harness.core.faults import Effect, FaultRecord
from harness.core.findings import FAILED_ASSERTION
from harness.core.server_assertions import (
    ASSERTIONS,
    EVALUATED,
    SATISFIED,
    UNREACHABLE,
    VARIABLE,
    AssertionsSeen,
    FailedReport,
    Gap,
)
from harness.core.service_events import LATE_EXIT_NS
from harness.core.values import Value, freeze
from harness.core.verdict import IDLE, REMARK, UNJUDGED, Anomaly, CheckResult, Verdict

_CLAUSES = {
    Gap.SKIPPED: (
        "{nodes} wrote too much to {variable}, so a part was not checked. Send fewer events"
    ),
    Gap.OVERWRITTEN: (
        "several processes of {nodes} wrote over each other in {variable}. Use an SDK that "
        "appends, or unset the variable for all processes except one"
    ),
    Gap.UNREADABLE: (
        "{nodes} wrote a line to {variable} that is no valid report, or too long. Use smaller "
        "and simpler details, and let only one process write"
    ),
    Gap.BUFFERED: (
        "the SDK of {nodes} had not flushed its buffer when the server ended. Use an SDK without "
        "a buffer, such as that for C++ after version 0.4.5"
    ),
    Gap.TOO_MANY: (
        "too many different assertions failed on {nodes}. Use messages that do not change"
    ),
    Gap.EMPTIED: "a new process of {nodes} emptied {variable}, perhaps before all of it was read",
    Gap.CUT: "a server of {nodes} ended while it wrote a report",
}
_BRIEF = (Gap.EMPTIED, Gap.CUT)
"""These lose at most the last moment of a process, as any kill can. So a run may still pass."""


def judge_assertions(
    seen: AssertionsSeen, faults: Collection[FaultRecord] = ()
) -> CheckResult | None:
    """Reports each assertion that failed on a healthy disk. None if the servers have none."""
    if seen.is_empty:
        return None
    figures = _figures(seen)
    anomalies = []
    excused = []
    for message, reports in seen.failures.items():
        if on_healthy_disks := [report for report in reports if not _had_bad_disk(report, faults)]:
            anomalies.append(_anomaly(message, on_healthy_disks))
        else:
            excused.append(f"“{message}”")
    if excused:
        figures[REMARK] = (
            "These assertions of the servers failed during faults of their disks, and do not "
            f"count: {', '.join(excused)}. An SDK reports only the first failure in each "
            f"process, so later ones may be missing. {figures.get(REMARK, '')}"
        ).rstrip()
    if anomalies:
        reason = anomalies[0].sentence.removesuffix(".")
        return CheckResult(ASSERTIONS, Verdict.INVALID, reason, tuple(anomalies), figures)
    figures[IDLE] = not seen.invariants or UNJUDGED in figures
    return CheckResult(ASSERTIONS, Verdict.VALID, _passed_words(seen), figures=figures)


def _figures(seen: AssertionsSeen) -> dict[str, Value]:
    return {
        SATISFIED: freeze(dict(seen.satisfied)),
        **_gap_figures(seen),
        EVALUATED: tuple(message for message, hits in seen.invariants.items() if hits),
        UNREACHABLE: tuple(
            message for message, reports in seen.failures.items() if reports[0].is_unreachable
        ),
    }


def _gap_figures(seen: AssertionsSeen) -> dict[str, str]:
    """The figures that say why reports may be missing.

    A lasting gap leaves the check unjudged. Brief gaps only add a remark.
    """
    lasting = [f"{node} logged “{line}”" for node, line in seen.complaints.items()]
    brief = []
    for gap, clause in _CLAUSES.items():
        if nodes := [node for node, gaps in seen.gaps.items() if gap in gaps]:
            words = clause.format(nodes=", ".join(nodes), variable=VARIABLE)
            if gap in _BRIEF:
                brief.append(words)
            else:
                lasting.append(words)
    if lasting:
        return {UNJUDGED: f"reports of assertions may be missing, because {lasting[0]}"}
    if brief:
        return {REMARK: f"Reports of assertions may be missing, because {', and '.join(brief)}."}
    return {}


def _passed_words(seen: AssertionsSeen) -> str:
    held = sum(map(bool, seen.invariants.values()))
    words = f"the servers reported no failure on a healthy disk; always: {held:,} held"
    if seen.satisfied:
        reached = sum(map(bool, seen.satisfied.values()))
        words += f"; sometimes, reachable: {reached:,} of {len(seen.satisfied):,} satisfied"
    return words


def _had_bad_disk(report: FailedReport, faults: Collection[FaultRecord]) -> bool:
    """Whether a fault had just made the disk of the report's node fail, or had damaged it."""
    return any(
        fault.asked_ns <= report.at_ns <= (span.end_ns or report.at_ns) + LATE_EXIT_NS
        for fault in faults
        for span in fault.spans(Effect.DISK_FAILING, Effect.DISK_DAMAGED, node=report.node)
    )


def _anomaly(message: str, reports: Sequence[FailedReport]) -> Anomaly:
    first = reports[0]
    nodes = tuple(dict.fromkeys(report.node for report in reports))
    sentence = f"“{message}” was false on {first.node}"
    if first.is_unreachable:
        sentence = f"{first.node} reached the unreachable “{message}”"
    if first.place:
        sentence += f" at {first.place}"
    if first.details:
        sentence += f", with {first.details}"
    if len(nodes) > 1:
        sentence += f" (also on {', '.join(nodes[1:])})"
    at_ns = max(0, first.at_ns)
    return Anomaly(FAILED_ASSERTION, f"{sentence}.", at_ns=at_ns, nodes=nodes, detail=message)

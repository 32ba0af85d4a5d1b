"""The check ``detectors``: what the servers have logged about bugs that they have survived."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator

from harness.analysis.crash_log import panics
from harness.analysis.detectors import is_report, reports
from harness.analysis.exits import Exited
from harness.checker.anomalies.results import listed
from harness.checker.service.crashes import SHOWN, exits_of
from harness.core import findings
from harness.core.effects import Effect
from harness.core.protocols import Evidence, Limits
from harness.core.service_events import Repair, events_of
from harness.core.verdict import IDLE, Anomaly, CheckResult, Doubt, Sign, Verdict

_CAUSE_PANICS = (Effect.DISK_FAILING, Effect.DISK_DAMAGED)


class DetectorCheck:
    """A detector's report is a violation. A panic is a doubt, because a log can quote anything."""

    name = "detectors"
    description = "No race detector or sanitizer reports a bug, and no server logs a panic."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Reads the logs. The check ``crashes`` judges the lines with which servers have exited."""
        anomalies = (*_reports(evidence),)[:SHOWN]
        doubts = (*_panics(evidence),)[:SHOWN]
        if anomalies:
            reason = anomalies[0].sentence.removesuffix(".")
            return CheckResult(self.name, Verdict.INVALID, reason, anomalies)
        if doubts:
            reason = doubts[0].sentence.removesuffix(".")
            return CheckResult(self.name, Verdict.UNKNOWN, reason, doubts=doubts)
        return CheckResult(
            self.name, Verdict.VALID, "the logs have no report", figures={IDLE: True}
        )


def _reports(evidence: Evidence) -> Iterator[Anomaly]:
    """Yields a violation for each distinct report in the logs, with all nodes that logged it."""
    ends = (server_exit.ended for server_exit in exits_of(evidence))
    halted = {ended.node for ended in ends if Exited.of(ended).was_halted}
    counts_by_report = defaultdict[str, Counter[str]](Counter)
    for node in sorted(evidence.logs.keys() - halted):
        for report, count in reports(evidence.logs[node]).items():
            counts_by_report[report][node] = count
    for report, counts in counts_by_report.items():
        sentence = f"{listed([*counts])} logged {report}{_times(counts.total())}."
        yield Anomaly(findings.DETECTED_BUG, sentence, nodes=(*counts,), detail=report)


def _panics(evidence: Evidence) -> Iterator[Doubt]:
    """The panics of servers that have never exited, and whose disks have always worked."""
    excused = {node for fault in evidence.faults for node in fault.nodes_with(*_CAUSE_PANICS)}
    excused.update(one.ended.node for one in exits_of(evidence))
    excused.update(one.failed.node for one in events_of(evidence.events, Repair))
    assert evidence.plan
    # The log of a search shows one crash state, whose exits the search has judged.
    if evidence.plan.searches_crashes:
        return
    for node in sorted(evidence.logs.keys() - excused):
        for line, count in panics(evidence.logs[node]).items():
            if not is_report(line):
                yield Doubt(
                    Sign.PANIC,
                    f"{node} logged “{line}”{_times(count)}.",
                    "Read its log. If the line is harmless, accept this.",
                    nodes=(node,),
                    detail=line,
                )


def _times(count: int) -> str:
    return f" ({count:,} times)" if count > 1 else ""

"""A real server may refuse damaged data, and the harness cannot always repair such data.

From outside, this refusal looks like any other outage. So it makes a run inconclusive.
"""

from __future__ import annotations

from harness.core import findings
from harness.core.operations import is_answer
from harness.core.units import SECOND
from harness.core.util.reference_counts import MAY_EXIT_LATER
from harness.core.verdict import Anomaly, CheckResult, Verdict
from harness.engine.faults.injection import Injector


def unless_refused(
    result: CheckResult | None, injector: Injector, allowed_s: float = 0
) -> CheckResult | None:
    """Makes a lack of service undecided if damaged data that is left on a disk can explain it.

    An outage that had already lasted ``allowed_s`` before the damage stays a violation.
    """
    if result is None or result.verdict is not Verdict.INVALID or not injector.paced:
        return result
    anomaly = result.anomalies[0]
    for fault, nodes in reversed(injector.claims.of(MAY_EXIT_LATER).by_fault.items()):
        if injector.started[fault.partition(".")[0]] > (anomaly.at_ns or 0) + allowed_s * SECOND:
            continue
        for node in sorted(nodes):
            if _is_involved(node, anomaly, injector):
                words = f"{node} may be refusing data that {fault} has damaged, which is allowed"
                return CheckResult(result.checker, Verdict.UNKNOWN, f"{words}: {anomaly.sentence}")
    return result


def _is_involved(node: str, anomaly: Anomaly, injector: Injector) -> bool:
    if node in anomaly.nodes or not anomaly.nodes:
        return True
    if anomaly.kind != findings.NO_PROGRESS_AFTER_THE_HEAL:
        return False
    # The named nodes may depend on this one, as standbys depend on their primary.
    last = next((call for call in reversed(injector.journal.operations) if call.node == node), None)
    return last is None or not is_answer(last.outcome, last.error)

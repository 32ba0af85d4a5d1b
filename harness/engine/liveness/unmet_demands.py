"""The third part of the check ``liveness``: during a walk, the system must do what it has done.

:mod:`harness.nemesis.walk.demands` says when a write or an operator's request is owed.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from harness.analysis.lasting_delays import unless_delayed
from harness.core import findings
from harness.core.faults import PART_OF, FaultRecord
from harness.core.history.columns import FOREVER
from harness.core.verdict import Anomaly, CheckResult, Verdict
from harness.core.walks import Unmet, long_name, ordinary_faults, unmet_of
from harness.engine.liveness.overload import OVERLOADED, Starvation


def with_unmet_demand(
    liveness: CheckResult,
    faults: Collection[FaultRecord],
    starvation: Starvation,
    delay_doubt: str = "",
) -> CheckResult:
    """Adds the demand at which a walk has ended. ``liveness`` is about the heal that followed."""
    if (unmet := unmet_of(faults)) is None or liveness.verdict is Verdict.UNKNOWN:
        return liveness
    if doubt := _doubt(unmet, faults, starvation):
        undecided = replace(liveness, verdict=Verdict.UNKNOWN, reason=f"{unmet.words}, but {doubt}")
        return undecided if liveness.verdict is Verdict.VALID else liveness
    if any(anomaly.kind == findings.DOES_NOT_START_AGAIN for anomaly in liveness.anomalies):
        return liveness
    sentences = [f"{unmet.words}.", unmet.facts]
    if unmet.nodes:
        has_recovered = liveness.verdict is Verdict.VALID
        sentences.append(f"A heal {'repaired' if has_recovered else 'did not repair'} it.")
        sentences.append("If the cluster may need longer, raise --recovery-timeout.")
    kind = findings.NO_PROGRESS_AFTER_THE_HEAL if unmet.was_healed else findings.NO_SERVICE
    anomaly = Anomaly(kind, " ".join(sentences), at_ns=unmet.until_ns)
    broken = replace(liveness, verdict=Verdict.INVALID, reason=unmet.words, anomalies=(anomaly,))
    judged = unless_delayed(broken, delay_doubt)
    return judged if judged.anomalies or liveness.verdict is Verdict.VALID else liveness


def _doubt(unmet: Unmet, faults: Collection[FaultRecord], starvation: Starvation) -> str:
    for fault in ordinary_faults([*faults]):
        overlaps = fault.asked_ns < unmet.until_ns and unmet.since_ns < (fault.ended_ns or FOREVER)
        if overlaps and PART_OF not in fault.resolved:
            return f"{long_name(fault)} was in force too"
    if starvation.is_mostly_starved(unmet.since_ns, unmet.until_ns):
        return OVERLOADED
    return unmet.doubt

"""The third part of the check ``liveness``: a majority that has served must serve again."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from harness.analysis.lasting_delays import unless_delayed
from harness.core import findings
from harness.core.faults import FaultRecord
from harness.core.units import show_ms
from harness.core.verdict import Anomaly, CheckResult, Verdict
from harness.core.walks import tallies_of
from harness.engine.liveness.overload import Starvation


def with_majorities(
    liveness: CheckResult,
    faults: Iterable[FaultRecord],
    starvation: Starvation,
    delay_doubt: str = "",
) -> CheckResult:
    """Turns a pass into a violation if a walk has found a majority that no longer serves."""
    tally = next((tally for tally in tallies_of(faults) if tally.lost), None)
    if tally is None or liveness.verdict is not Verdict.VALID:
        return liveness
    waited = show_ms(tally.gave_up_ns - tally.lost_ns)
    words = f"the other nodes took no write for {waited} without {tally.lost}"
    sentence = (
        f"The cluster was healed, but {words}. They had served without it earlier in the run. "
        "If the cluster may need longer to notice a missing node, raise --recovery-timeout."
    )
    if tally.is_lost_by_transfer:
        sentence = (
            f"The leader was asked to hand over to {tally.lost}, which was cut off. Then {words}. "
            "They had served just before, so the cluster does not give up a transfer that fails."
        )
    anomaly = Anomaly(findings.NO_PROGRESS_AFTER_THE_HEAL, sentence, at_ns=tally.gave_up_ns)
    broken = replace(liveness, verdict=Verdict.INVALID, reason=words, anomalies=(anomaly,))
    return unless_delayed(
        starvation.unless_starved(broken, tally.lost_ns, tally.gave_up_ns), delay_doubt
    )

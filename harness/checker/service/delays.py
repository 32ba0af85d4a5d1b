"""The check ``delays``: each delay with ``for=run`` must have proven its effect."""

from __future__ import annotations

from collections.abc import Sequence

from harness.core.service_events import LastingDelay
from harness.core.values import Value, freeze
from harness.core.verdict import IDLE, REMARK, UNJUDGED, CheckResult, Verdict

DELAYS = "delays"


def judge_delays(delays: Sequence[LastingDelay]) -> CheckResult | None:
    """Lists the delays that lasted for the whole load. None if the run has had none.

    If one had no effect, the run is unjudged.
    """
    if not delays:
        return None
    reason = "; ".join(f"{delay.words} ({delay.took_effect.words})" for delay in delays)
    figures: dict[str, Value] = {delay.id: freeze(delay.took_effect.figures) for delay in delays}
    if failed := next((delay for delay in delays if not delay.took_effect.holds), None):
        figures[IDLE] = True
        figures[UNJUDGED] = f"the delay {failed.words} had no effect: {failed.took_effect.words}"
    else:
        listed = ", ".join(delay.words for delay in delays)
        figures[REMARK] = f"These delays lasted for the whole load: {listed}."
    return CheckResult(DELAYS, Verdict.VALID, reason, figures=figures)

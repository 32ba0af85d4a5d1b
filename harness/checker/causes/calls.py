"""Names the fault at a call between services that hit the work of a violation."""

from __future__ import annotations

from collections import Counter, defaultdict

import msgspec

from harness.analysis.operation_context import named_by
from harness.core.calls import HITS, Hit, telling_values
from harness.core.causes import Cause
from harness.core.columns import FOREVER
from harness.core.operations import Outcome
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.verdict import Anomaly

MOST_HITS, MOST_ANOMALIES = 3, 30


def hit_at_call(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a call that got a fault contained an argument or the key of the anomaly's calls."""
    ranked = suspects(record, anomaly)
    sentences = [
        f"{hit.words}, while it worked on {value} (at {show_ms(hit.at_ns)})."
        for hit, value in ranked[:MOST_HITS]
    ]
    if len(ranked) > 1:
        doubt = f"Faults at {len(ranked)} points hit this work. `harness shrink` tries each alone."
        return Cause(evidence=(doubt, *sentences))
    return next((Cause(hit.kind, hit.node, hit.at_ns, (*sentences,)) for hit, _ in ranked), None)


def suspects(record: RunRecord, anomaly: Anomaly) -> list[tuple[Hit, str]]:
    """For each point that hit the anomaly's work, a hit and the value that shows this.

    Those points come first whose hits were most often followed by a violation.
    """
    stored = (fault.took_effect.figures.get(HITS, ()) for fault in record.faults)
    if not (hits := [hit for some in stored for hit in msgspec.convert(some, list[Hit])]):
        return []
    anomalies = (other for result in record.results for other in result.anomalies[:MOST_ANOMALIES])
    tried, blame = Counter(hit.step.point for hit in hits), defaultdict[str, float](float)
    for points in (_matches(record, other, hits) for other in anomalies):
        for point in points:
            blame[point] += 1 / len(points) / (tried[point] + 1)
    own = _matches(record, anomaly, hits)
    return [own[point] for point in sorted(own, key=lambda point: -blame[point])]


def _matches(record: RunRecord, anomaly: Anomaly, hits: list[Hit]) -> dict[str, tuple[Hit, str]]:
    """The key counts only if the anomaly singles out no calls."""
    named = {operation.call for operation in named_by(record, anomaly)}
    values = {value for call in named for value in telling_values(call)}
    keys = {call.key for call in named}
    done = (made.call for made in record.history.operations if made.outcome is Outcome.OK)
    others = {call for call in done if call.key in keys and call.function.changes} - named
    own = values - {value for call in others for value in telling_values(call)}
    earlier = (hit for hit in hits if hit.at_ns <= (anomaly.at_ns or FOREVER))
    common = ((hit, (own or values).intersection(hit.values)) for hit in earlier)
    return {hit.step.point: (hit, min(shared)) for hit, shared in common if shared}

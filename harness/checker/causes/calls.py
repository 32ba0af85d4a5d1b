"""Names the fault at a call between services that hit the work of a violation."""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import Any, cast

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
    """Rule: a call that got a fault contained an argument or the key of the anomaly's calls.

    Of several hits, those come first whose point has most often been followed by a violation.
    """
    figures = (fault.took_effect.figures for fault in record.faults)
    hits = [Hit(*fields) for figure in figures for fields in cast(Any, figure.get(HITS, ()))]
    if not (hits and (suspects := _suspects(record, anomaly, hits))):
        return None
    anomalies = (other for result in record.results for other in result.anomalies[:MOST_ANOMALIES])
    blame = defaultdict[str, float](float)
    for group in (_suspects(record, other, hits) for other in anomalies):
        for hit in group:
            blame[hit.point] += 1 / len(group)
    tried = Counter(hit.point for hit in hits)
    ranked = sorted(suspects, key=lambda hit: -blame[hit.point] / (tried[hit.point] + 1))
    sentences = [
        f"{hit.words}, while it worked on {suspects[hit]} (at {show_ms(hit.at_ns)})."
        for hit in ranked[:MOST_HITS]
    ]
    if len(ranked) == 1:
        return Cause(ranked[0].kind, ranked[0].node, ranked[0].at_ns, (*sentences,))
    doubt = f"{len(ranked)} faults hit this work, and `harness shrink` finds the needed ones."
    return Cause(evidence=(doubt, *sentences))


def _suspects(record: RunRecord, anomaly: Anomaly, hits: list[Hit]) -> dict[Hit, str]:
    """The hits with their common value. The key counts if the anomaly singles out no calls."""
    named = {operation.call for operation in named_by(record, anomaly)}
    values = {value for call in named for value in telling_values(call)}
    keys = {call.key for call in named}
    done = (made.call for made in record.history.operations if made.outcome is Outcome.OK)
    others = {call for call in done if call.key in keys and call.function.changes} - named
    own = values - {value for call in others for value in telling_values(call)}
    common = ((hit, (own or values).intersection(hit.values)) for hit in hits)
    until_ns = anomaly.at_ns or FOREVER
    return {hit: min(shared) for hit, shared in common if shared and hit.at_ns <= until_ns}

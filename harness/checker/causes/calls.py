"""Names the fault at a call between services that hit the work of a violation."""

from __future__ import annotations

from typing import Any, cast

from harness.analysis.operation_context import named_by
from harness.core.calls import HITS, Hit, telling_values
from harness.core.causes import Cause
from harness.core.columns import FOREVER
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.verdict import Anomaly

MOST_HITS = 3


def hit_at_call(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a node's latest traffic before a hit had an argument or a key of the anomaly's calls.

    The hit whose own call had the value comes first, because a node works on many calls at once.
    """
    hits = [
        (Hit(*fields), fault.id)
        for fault in record.faults
        for fields in cast(Any, fault.took_effect.figures.get(HITS, ()))
    ]
    calls = [operation.call for operation in named_by(record, anomaly)] if hits else []
    keys = {str(call.key) for call in calls}
    values = {value for call in calls for value in telling_values(call)}
    matches = sorted(
        (value in keys, place, hit.at_ns, hit, fault, value)
        for hit, fault in hits
        for place, value in enumerate(hit.values)
        if value in values and hit.at_ns <= (anomaly.at_ns or FOREVER)
    )
    sentences: dict[Hit, str] = {}
    for is_key, _, at_ns, hit, fault, value in matches:
        if is_key == matches[0][0] and len(sentences) < MOST_HITS:
            words = f"{hit.words}, while it worked on {value} ({fault}, at {show_ms(at_ns)})."
            sentences.setdefault(hit, f"Also, {words}" if sentences else words)
    first = next(iter(sentences), None)
    return first and Cause(first.kind, first.node, first.at_ns, (*sentences.values(),))

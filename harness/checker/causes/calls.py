"""Names the fault at a call between services that hit the work of a violation.

The values of a violation cannot be seen in compressed or encrypted calls.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence

import msgspec

from harness.analysis.operation_context import named_by
from harness.checker.application.keys import asked
from harness.core.capabilities.calls import HITS, KILLS, Hit, telling_values
from harness.core.operations import Call, Operation, Outcome
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.units import FOREVER, show_ms
from harness.core.verdict import Anomaly

MOST_HITS = 3
MOST_ANOMALIES = 30


def hit_at_call(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a call that got a fault contained an argument or the key of the anomaly's calls."""
    ranked = suspects(record, anomaly)
    calls = named_by(record, anomaly)
    sentences = [
        f"{hit.words}, while it worked on {_work(value, calls)} (at {show_ms(hit.at_ns)})."
        for hit, value in ranked[:MOST_HITS]
    ]
    if len(ranked) > 1:
        doubt = f"Faults at {len(ranked)} points hit this work. `harness shrink` tries each alone."
        return Cause(evidence=(f"{sentences[0]} {doubt}", *sentences[1:]))
    if not ranked:
        return _killed_during(record, anomaly)
    hit, _ = ranked[0]
    return Cause(hit.kind, hit.node, hit.at_ns, tuple(sentences))


def _work(value: str, calls: Sequence[Operation]) -> str:
    """The client's request that has a value as an argument, or else the value."""
    own = [call for call in calls if value in _arguments(call.call)]
    if len({call.call for call in own}) != 1:
        return value
    return asked(own[0]) if own[0].call.function.method else f"“{own[0].words()}”"


def _killed_during(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: no call with the item was seen, but a kill came while its request was in progress.

    The call at which the kill was aimed belongs to another request, so it is not named.
    """
    calls = named_by(record, anomaly)
    kills = [hit for hit in _hits(record) if hit.step.action in KILLS]
    for item in sorted(_items(anomaly, calls)):
        for call in calls:
            if item not in _arguments(call.call):
                continue
            during = [hit for hit in kills if call.start <= hit.at_ns <= (call.end or FOREVER)]
            if during:
                # A kill of the called node is preferred, and then the earliest one.
                hit = min(during, key=lambda hit: (hit.node != call.node, hit.at_ns))
                words = (
                    f"{hit.node} was killed while {_work(item, calls)} was in progress "
                    f"(at {show_ms(hit.at_ns)})."
                )
                return Cause(hit.kind, hit.node, hit.at_ns, (words,))
    return None


def _hits(record: RunRecord) -> list[Hit]:
    stored = (fault.took_effect.figures.get(HITS, ()) for fault in record.faults)
    return [hit for some in stored for hit in msgspec.convert(some, list[Hit])]


def _arguments(call: Call) -> set[str]:
    return {*telling_values(Call(call.f, None, call.value))}


def _items(anomaly: Anomaly, calls: Sequence[Operation]) -> set[str]:
    """The arguments of these calls that a violation is about, such as the id of a lost order."""
    items = _arguments(Call("", None, anomaly.items))
    return items & {value for call in calls for value in _arguments(call.call)}


def suspects(record: RunRecord, anomaly: Anomaly) -> list[tuple[Hit, str]]:
    """For each point that hit the anomaly's work, a hit and the value that shows this.

    Those points come first whose hits were most often followed by a violation.
    """
    if not (hits := _hits(record)):
        return []
    anomalies = (other for result in record.results for other in result.anomalies[:MOST_ANOMALIES])
    hits_at = Counter(hit.step.point for hit in hits)
    blame = defaultdict[str, float](float)
    for other in anomalies:
        points = _matches(record, other, hits)
        for point in points:
            share_of_anomaly = 1 / len(points)
            blame[point] += share_of_anomaly / (hits_at[point] + 1)
    own = _matches(record, anomaly, hits)
    return [own[point] for point in sorted(own, key=lambda point: -blame[point])]


def _matches(record: RunRecord, anomaly: Anomaly, hits: list[Hit]) -> dict[str, tuple[Hit, str]]:
    """For each point whose fault hit the work of an anomaly, a hit and the value that shows this.

    A hit must have one of the most specific values that the anomaly offers. Its items are best, and
    then the values that no other change of the same keys has. A key comes last, because any read of
    the key has it too, although the read has nothing to do with a lost item.
    """
    calls = named_by(record, anomaly)
    named = {operation.call for operation in calls}
    values = {value for call in named for value in telling_values(call)}
    keys = {call.key for call in named}
    succeeded = (other.call for other in record.history.operations if other.outcome is Outcome.OK)
    other_changes = {
        call for call in succeeded if call.key in keys and call.function.changes
    } - named
    exclusive = values - {value for call in other_changes for value in telling_values(call)}
    items = _items(anomaly, calls)
    wanted = items & exclusive or items or exclusive or values
    earlier = (hit for hit in hits if hit.at_ns <= (anomaly.at_ns or FOREVER))
    # The first fault at an item has harmed it, but only the last one at a key was not repaired.
    # That hit is sorted last, so that it replaces the others of its point in the result.
    ordered = sorted(earlier, key=lambda hit: -hit.at_ns if items else hit.at_ns)
    common = ((hit, wanted.intersection(hit.values)) for hit in ordered)
    return {hit.step.point: (hit, min(shared)) for hit, shared in common if shared}

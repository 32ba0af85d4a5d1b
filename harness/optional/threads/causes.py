"""Names the holds of threads that may have caused a violation."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from harness.analysis.operation_context import end_of, named_by
from harness.checker.explain.phrases import asked
from harness.columns.selections import having
from harness.core.capabilities.threads import PLACES, Hold, holds_of, place_words
from harness.core.history.steps import steps_of
from harness.core.operations import Operation
from harness.core.results.causes import HELD, Cause
from harness.core.run import RunRecord
from harness.core.units import SECOND, show_ms
from harness.core.values import Record
from harness.core.verdict import Anomaly

MOST_CALLS, MOST_ANOMALIES, MOST_WRITES = 4, 10, 500
BEFORE_NS = SECOND
"""How long before an anomaly without calls, such as a crash, a hold is suspected."""
_WEIGHT_OF_OVERTAKING = 2
_MOST_WEIGHT_OF_CALLS = 2
"""Each change that an anomaly names adds 1 to the weight of a hold during it, up to this sum."""
_LEAST_WEIGHT = 0.1


def only_held_point(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a hold fits the anomaly, and no other function had holds."""
    holds = _holds(record)
    if len({hold.point for hold in holds}) != 1:
        return None
    ranked = _ranked(record, anomaly, holds)
    if not ranked:
        return None
    best = ranked[0]
    return Cause(HELD, best.node, best.at_ns, (_words(record, anomaly, best),))


def several_held_points(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Hint: the hold that fits best, if several functions had holds."""
    holds = _holds(record)
    if len({hold.point for hold in holds}) < 2:
        return None
    ranked = _ranked(record, anomaly, holds)
    if not ranked:
        return None
    words = _words(record, anomaly, ranked[0])
    doubt = (
        "If the failure is rarer with --nemesis none, it is probably a race between threads. "
        f"`harness shrink` finds which of {len(ranked)} functions need a hold. The best guess:"
    )
    return Cause(evidence=(f"{doubt} {words[0].lower()}{words[1:]}",))


def suspected_points(record: RunRecord, anomaly: Anomaly) -> list[str]:
    """The points that had a hold during the anomaly, the most likely one first."""
    return [hold.point for hold in _ranked(record, anomaly, _holds(record))]


def _holds(record: RunRecord) -> list[Hold]:
    return [hold for fault in record.faults for hold in holds_of(fault)]


def _ranked(record: RunRecord, anomaly: Anomaly, holds: list[Hold]) -> list[Hold]:
    """Returns for each point the hold that fits the anomaly best, the likeliest point first.

    A point is likelier if it also fits the other anomalies. Each of these spreads a blame of 1.
    """
    if not holds:
        return []
    blame = defaultdict[str, float](float)
    others = [other for result in record.results for other in result.anomalies[:MOST_ANOMALIES]]
    for other in others:
        weights = _weights(record, other, holds)
        total = sum(weights.values())
        for hold, weight in weights.items():
            blame[hold.point] += weight / total
    own_weights = _weights(record, anomaly, holds)
    best = {hold.point: hold for hold in sorted(own_weights, key=own_weights.__getitem__)}
    return sorted(best.values(), key=lambda hold: (-blame[hold.point], -own_weights[hold]))


def _weights(record: RunRecord, anomaly: Anomaly, holds: list[Hold]) -> dict[Hold, float]:
    """Returns the holds that may have caused an anomaly, each with how well it fits.

    The calls of its proof count, and so does a write of its key that has overtaken another one. The
    proof of a lost addition cannot say which addition was lost.
    """
    calls = named_by(record, anomaly)
    until_ns = anomaly.at_ns or record.duration_ns
    since_ns = min((call.start for call in calls), default=until_ns - BEFORE_NS)
    named = [call for call in calls if call.call.function.changes]
    of_key = having(record.history.operations, "key", {call.call.key for call in calls})
    writes = [call for call in of_key if call.call.function.changes][-MOST_WRITES:]
    first_ns = min(since_ns, *(call.start for call in writes), until_ns)
    weights = {}
    for hold in holds:
        if hold.end_ns < first_ns or hold.at_ns > until_ns:
            continue
        during = _during(hold, writes)
        is_held = any(call.start <= hold.at_ns and hold.end_ns <= end_of(call) for call in during)
        overtakes = any(hold.at_ns <= call.start and end_of(call) <= hold.end_ns for call in during)
        weight = min(len(_during(hold, named)), _MOST_WEIGHT_OF_CALLS)
        if is_held and overtakes:
            weight += _WEIGHT_OF_OVERTAKING
        if during or since_ns <= hold.end_ns:
            weights[hold] = weight + _LEAST_WEIGHT
    return weights


def _during(hold: Hold, calls: Sequence[Operation]) -> list[Operation]:
    return [call for call in calls if call.start <= hold.end_ns and end_of(call) >= hold.at_ns]


def _words(record: RunRecord, anomaly: Anomaly, hold: Hold) -> str:
    """Returns a sentence about a hold and the calls during it, the most relevant ones first."""
    keys = {call.call.key for call in named_by(record, anomaly)}
    stored = (fault.took_effect.figures.get(PLACES) for fault in record.faults)
    places = dict(pair for some in stored if isinstance(some, Record) for pair in some.items)
    place = place_words(hold.point, str(places.get(hold.point, "")))
    where = f"at a seeded moment after {place}" if hold.language else f"at {place}"
    words = f"At {show_ms(hold.at_ns)}, {hold.node} had a thread held {where}"
    calls = _during(hold, record.history.operations)
    calls.sort(key=lambda call: (call.call.key not in keys, not call.call.function.changes))
    named = [
        f"a transaction of process {call.process}"
        if steps_of(call.call)
        else asked(call, call.call.key)
        for call in calls[:MOST_CALLS]
    ]
    if len(calls) > MOST_CALLS:
        named.append(f"{len(calls) - MOST_CALLS} more")
    ran = f", while these calls ran: {', '.join(named)}" if named else ""
    return f"{words} for {show_ms(hold.length_ns)}{ran}."

"""Tells the defects of one run apart, by the rules that they break and by their violations.

A violation belongs to a defect only if that can explain it. A consequence that does further harm
shares the id of its origin, but must be accepted on its own.

Most checks report only the first violation of each key, so a frequent defect makes a rare one
harder to find.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from math import inf

from harness.analysis.operation_context import in_traces
from harness.checker.causes.trace_rules import BrokenRule, trace_rules
from harness.core import findings
from harness.core.findings import Severity
from harness.core.results.causes import Cause
from harness.core.results.crash_findings import CRASH_STATES
from harness.core.results.harms import Harm
from harness.core.results.likeness import (
    Likeness,
    implies,
    is_of_followers,
    is_repetition,
    likeness,
)
from harness.core.results.sightings import Sighting
from harness.core.run import RunRecord
from harness.core.verdict import REPAIRS, Anomaly, Verdict, gravity
from harness.runs.triage.cause import cause_of
from harness.runs.triage.context import Context
from harness.runs.triage.sightings import as_compared, sighting_of, signs_of

EXAMINED = 5
"""The causes of this many violations of each symptom are compared, and that of the earliest."""


@dataclass(frozen=True, slots=True)
class Representative:
    """A violation that stands for a defect.

    Attributes:
        rule: the id of the rule that the traces show as broken, if any.
        origin: the position of the part from which it follows, if it is only a consequence.
    """

    anomaly: Anomaly
    cause: Cause
    rule: str = ""
    origin: int | None = None

    def sighting(self, record: RunRecord) -> Sighting:
        return replace(sighting_of(record, self.anomaly, self.cause.id), rule=self.rule)


def separate(record: RunRecord, worst: Representative, context: Context) -> list[Representative]:
    """The most severe violation, each further broken rule, and what these do not imply."""
    representatives = [worst]
    cause_of_logs = None
    if record.traces:
        representatives, cause_of_logs = _of_rules(record, worst)

    def with_cause(anomaly: Anomaly) -> Representative:
        if record.traces and worst.cause.id:
            return _traced(record, anomaly, worst.cause, cause_of_logs, context)
        return Representative(anomaly, cause_of(record, anomaly, context))

    taken = {id(known.anomaly) for known in representatives}
    others = [with_cause(anomaly) for anomaly in _examined(record) if id(anomaly) not in taken]
    others.sort(key=lambda other: (gravity(other.anomaly.kind), not other.cause.id))
    return _with_unexplained(record, representatives, others)


def _with_unexplained(
    record: RunRecord, known: Sequence[Representative], others: Sequence[Representative]
) -> list[Representative]:
    """Adds each of the others that no representative implies, with its origin if it has one."""
    parts = list(known)
    # Each violation so far, with the position of the representative that stands for it.
    placed = list(enumerate(parts))
    for other in others:
        implying = (at for at, part in enumerate(parts) if _implies(record, part, other))
        place = next(implying, None)
        if place is None:
            origins = (at for at, part in placed if _has_led_to(record, part, other))
            place = len(parts)
            parts.append(replace(other, origin=next(origins, None)))
        placed.append((place, other))
    return parts


def _examined(record: RunRecord) -> Iterator[Anomaly]:
    """Yields the violations whose causes are compared (see :data:`EXAMINED`)."""
    alike = defaultdict[str, list[Anomaly]](list)
    for result in record.results:
        for anomaly in result.anomalies:
            alike[signs_of(anomaly).symptom].append(anomaly)
        is_bare = result.verdict is Verdict.INVALID and not result.anomalies
        if is_bare and result.checker != CRASH_STATES:
            yield Anomaly(result.checker, result.reason)
    for anomalies in alike.values():
        first = anomalies[:EXAMINED]
        yield from first
        earliest = min(anomalies, key=lambda anomaly: anomaly.at_ns or 0)
        if earliest not in first:
            yield earliest


def _of_rules(
    record: RunRecord, worst: Representative
) -> tuple[list[Representative], Cause | None]:
    """A violation for each mistake in the traces, and the cause of wrong logs, if any."""
    broken_rules = trace_rules().broken_rules(record)
    cause_id = worst.cause.id
    with_cause = [broken for broken in broken_rules if broken.cause.id == cause_id]
    leading_to_cause = [broken for broken in broken_rules if cause_id in broken.leads_to]
    rule_of_worst = next(iter(with_cause + leading_to_cause), None)
    parts = [replace(worst, rule=rule_of_worst.rule if rule_of_worst else "")]
    others = [broken for broken in broken_rules if broken is not rule_of_worst]
    for broken in others:
        parts.append(Representative(_shown_by(record, broken), broken.cause, broken.rule))
    if rule_of_worst is None or rule_of_worst.is_of_logs:
        return parts, worst.cause
    return parts, next((broken.cause for broken in others if broken.is_of_logs), None)


def _shown_by(record: RunRecord, mistake: BrokenRule) -> Anomaly:
    """The violation that is nearest to a mistake, among those of the kind that it leads to."""
    if mistake.anomaly and gravity(mistake.anomaly.kind) in (Severity.WRONG, Severity.OLD):
        return mistake.anomaly
    every = [anomaly for result in record.results for anomaly in result.anomalies]
    mild = [
        anomaly
        for anomaly in every
        if anomaly.operations and Harm.of(anomaly.kind) is Harm.INCONSISTENT
    ]
    old = [anomaly for anomaly in mild if gravity(anomaly.kind) == Severity.OLD]
    fitting: Sequence[Anomaly] = in_traces(record) if mistake.is_of_logs else old
    return min(fitting or mild or every, key=lambda one: abs((one.at_ns or 0) - mistake.at_ns))


def _traced(
    record: RunRecord, anomaly: Anomaly, worst: Cause, of_logs: Cause | None, context: Context
) -> Representative:
    """Gives a violation its cause, in a run whose traces have shown the cause ``worst``.

    The broken rules stand for wrong answers and logs, but never for an outage.
    """
    if Harm.of(anomaly.kind) is Harm.NO_SERVICE or anomaly.kind == findings.NO_PRE_VOTE:
        cause = cause_of(record, anomaly, context)
        is_known = cause.id in (worst.id, of_logs and of_logs.id)
        return Representative(anomaly, Cause() if is_known else cause)
    if anomaly in in_traces(record):
        return Representative(anomaly, of_logs or cause_of(record, anomaly, context))
    return Representative(anomaly, worst)


def _implies(record: RunRecord, known: Representative, part: Representative) -> bool:
    origin = known.sighting(record)
    seen = part.sighting(record)
    return implies(origin, seen) and _had_faults_for(record, known, part)


def _has_led_to(record: RunRecord, known: Representative, part: Representative) -> bool:
    """Whether the violation ``part`` may be a consequence of ``known``.

    A cause that only ``part`` has is a sign of another defect. A crash or an outage follows from
    wrong data only if it comes later. Nothing follows from a failed start that was repaired.
    """
    if any(one.checker == REPAIRS and known.anomaly in one.anomalies for one in record.results):
        return False
    origin = replace(known.sighting(record), kind=as_compared(record, known.anomaly).kind)
    seen = replace(part.sighting(record), kind=as_compared(record, part.anomaly).kind)
    is_outage = Harm.of(seen.kind) is Harm.NO_SERVICE
    has_own_cause = seen.cause and not origin.cause
    needed_likeness = Likeness.SAME_FAMILY if has_own_cause and not is_outage else Likeness.FOLLOWS
    if likeness(origin, seen, in_one_run=True) < needed_likeness:
        return False
    if not (is_of_followers(origin) or _had_faults_for(record, known, part)):
        return False
    if is_outage and Harm.of(origin.kind) is not Harm.NO_SERVICE:
        return _first_ns(record, origin.kind) < (part.anomaly.at_ns or 0)
    return True


def _first_ns(record: RunRecord, kind: str) -> float:
    """When the run first had a violation of this family."""
    every = (anomaly for result in record.results for anomaly in result.anomalies)
    times = (one.at_ns for one in every if is_repetition(kind, one.kind))
    return min((at_ns for at_ns in times if at_ns is not None), default=inf)


def _had_faults_for(record: RunRecord, known: Representative, part: Representative) -> bool:
    """False if ``part`` came before all faults and ``known`` after one, so it cannot follow."""
    origin = known.sighting(record)
    seen = part.sighting(record)
    if likeness(origin, seen) is Likeness.SAME_KIND:
        origin = sighting_of(record, known.anomaly, "")
    return bool(seen.faults) or not origin.faults

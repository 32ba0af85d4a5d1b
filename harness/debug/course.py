"""What a failed run went through. A later run is a pass only if it goes through the same.

A right fix may refuse the call that proves a violation, or any call at a node that a fault has hit.
So these calls are never required.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from math import inf
from typing import NamedTuple

from harness.analysis.detectors import is_report
from harness.analysis.operation_context import end_of, leaders_at
from harness.analysis.reachability import spared_majority
from harness.analysis.walk_suspects import scenes_before
from harness.columns.selections import of_form
from harness.core.faults import PART_OF, FaultRecord
from harness.core.findings import DETECTED_BUG, FAILED_ASSERTION
from harness.core.history.steps import only_reads
from harness.core.operations import Operation, Outcome
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.server_assertions import ASSERTIONS, EVALUATED, UNREACHABLE, listed_in
from harness.core.verdict import Anomaly
from harness.core.walks import misses_of, planned_numbers, story_of, walks_of
from harness.debug.walk_plans import rounds_in, steps_in
from harness.engine.faults.failovers import has_failover
from harness.nemesis.walk.steps import stride_of

WRITTEN = "a write was acknowledged"
ENOUGH = 0.75
"""A longer run aims at this share of the original's writes. It needs more than half."""
_REPORTED = "the servers reported on their assertions"
_DETECTED = "the server had a sanitizer"


class Followed(NamedTuple):
    """The number of rounds in which a run has followed a course, and the first thing it lacked.

    A run without a walk has one round. If it lacks only writes, ``slowness`` says how many times
    as long it must last to get them.
    """

    rounds: int
    shortfall: str = ""
    slowness: float = 0.0


@dataclass(frozen=True, slots=True)
class Course:
    """The events and steps that a pass must repeat. The file of a pytest test stores them.

    Attributes:
        events: what happened, as a clause, and how often. A pass needs more than half as many.
        steps: the planned number of each step of a walk that came before the violation, and its
            number in the report. Empty means all steps.
        misses: the aims that these steps have missed in the failed run too.
    """

    events: Mapping[str, int] = field(default_factory=dict)
    steps: Mapping[int, int] = field(default_factory=dict)
    misses: tuple[tuple[int, str], ...] = ()

    @classmethod
    def of(cls, record: RunRecord, anomaly: Anomaly | None) -> Course:
        """The course of a run until a violation, or else until its end."""
        if not record.plan or record.plan.searches_crashes:
            return cls()
        until_ns = anomaly.at_ns if anomaly and anomaly.at_ns else inf
        faults = [fault for fault in _planned_faults(record) if fault.asked_ns <= until_ns]
        writes = [write for write in _writes(record) if write.start <= until_ns]
        writes = [write for write in writes if not _disturbing(record, write)]
        events = _events(record, faults, writes, by_id=bool(record.plan.shrunk_from))
        if anomaly:
            events.update(_needed_to_see(record, anomaly))
        steps, misses = _steps_before(record, anomaly)
        return cls(dict(events), steps, misses)

    def with_any_amounts(self) -> Course:
        """The course for plans that have fewer steps, and therefore fewer events."""
        return replace(self, events=dict.fromkeys(self.events, 1))

    def only_steps(self) -> Course:
        """The course without any events. No violation has shown which of them matter."""
        return replace(self, events={})

    def followed_in(self, record: RunRecord) -> Followed:
        """Returns in how many rounds a later run has followed the course, and what it lacked."""
        if not record.plan or record.plan.searches_crashes:
            return Followed(1)
        if missing := self._missing_events(record):
            event, count = next(iter(missing.items()))
            slowness = self._slowness(missing) if has_written(record) else 0
            shortfall = _shortfall(event, then=self.events[event], now=count)
            return Followed(rounds=0, shortfall=shortfall, slowness=slowness)
        walks = (self._walked(record.plan, walk) for walk in walks_of(record.faults))
        return min(walks, default=Followed(1))

    def _slowness(self, missing: Mapping[str, int]) -> float:
        """How many times as long a run must last to get enough writes. 0 if it lacks more."""
        if not all(event.startswith(WRITTEN) for event in missing):
            return 0
        # A count of 0 becomes 0.5, which avoids a division by zero.
        return max(
            ENOUGH * self.events[event] / max(count, 0.5) for event, count in missing.items()
        )

    def _missing_events(self, record: RunRecord) -> dict[str, int]:
        """The course's count of each event of which a run has had at most half that number."""
        faults = _planned_faults(record)
        writes = _writes(record)
        events = _events(record, faults, writes, by_id=True)
        events |= _events(record, faults, writes, by_id=False)
        events.update(map(_evaluated, listed_in(record.results, EVALUATED)))
        events[_REPORTED] = any(result.checker == ASSERTIONS for result in record.results)
        events[_DETECTED] = _has_detector(record)
        return {
            event: events[event]
            for event, original_count in self.events.items()
            if 2 * events[event] <= original_count
        }

    def _walked(self, plan: Plan, walk: FaultRecord) -> Followed:
        """Counts the rounds in which a walk has missed no more aims than the failed run."""
        if not (given := steps_in(plan, walk.id)):
            return Followed(1)  # It has chosen its own steps.
        stride = stride_of(given)
        rounds = rounds_in(plan, walk.id)
        excused = Counter(self.misses)
        shortfalls: dict[int, str] = {}  # the first one of each round
        for (number, miss), count in Counter(misses_of(walk)).items():
            round_number, step = divmod(number, stride)
            is_required = step in self.steps or not self.steps
            if is_required and count > excused[step, miss]:
                in_report = self.steps.get(step, step)
                shortfalls.setdefault(round_number, f"in step {in_report}, {miss}")
        first = next(iter(shortfalls.values()), "")
        return Followed(rounds - len(shortfalls), first)


def _needed_to_see(record: RunRecord, anomaly: Anomaly) -> Iterator[str]:
    """The events without which a run could have this violation, but not show it."""
    if anomaly.kind == FAILED_ASSERTION:
        is_unreachable = anomaly.detail in listed_in(record.results, UNREACHABLE)
        yield _REPORTED if is_unreachable else _evaluated(anomaly.detail)
    is_detected = anomaly.kind == DETECTED_BUG or is_report(anomaly.message or anomaly.detail)
    if is_detected and _has_detector(record):
        yield _DETECTED


def _shortfall(event: str, then: int, now: int) -> str:
    if not now:
        return f"in the original run, {event}, but not in this one"
    return f"in the original run, {event} {then:,} times, but now {now:,}"


def has_written(record: RunRecord) -> bool:
    """Whether a write of a run was acknowledged."""
    return bool(_writes(record))


def is_owed(record: RunRecord, call: Operation) -> bool:
    """Whether a correct system acknowledges a write of a run too, at least if it is repeated."""
    nodes = record.plan.nodes if record.plan else ()
    is_spared = (call.node in spared_majority(fault, nodes) for fault in _disturbing(record, call))
    return _is_write(call) and all(is_spared)


def _is_write(call: Operation) -> bool:
    return call.outcome is Outcome.OK and not (call.final or only_reads(call.call))


def _writes(record: RunRecord) -> Sequence[Operation]:
    changes = of_form(record.history.operations, lambda call: call.call.function.changes)
    return [*filter(_is_write, changes)]


def _disturbing(record: RunRecord, call: Operation) -> list[FaultRecord]:
    """The faults that were in force during a call."""
    return [
        fault
        for fault in record.ordinary_faults
        if fault.asked_ns <= end_of(call) and call.start <= (fault.ended_ns or inf)
    ]


def _planned_faults(record: RunRecord) -> list[FaultRecord]:
    """The faults that took effect, in order of time, without the steps of walks."""
    planned = (fault for fault in record.ordinary_faults if PART_OF not in fault.resolved)
    effective = (fault for fault in planned if fault.had_any_effect)
    return sorted(effective, key=lambda fault: fault.asked_ns)


def _events(
    record: RunRecord, faults: Sequence[FaultRecord], writes: Sequence[Operation], *, by_id: bool
) -> Counter[str]:
    """Counts the writes, faults and failovers of a run, each under a clause that describes it.

    With ``by_id``, the clauses name each fault, because a reduced run needs all of them. Otherwise
    they name only its kind.
    """
    events = Counter({WRITTEN: len(writes)})
    since_ns = 0
    nodes = record.plan.nodes if record.plan else ()
    for fault in faults:
        name = f"{fault.kind} {fault.id}" if by_id else f"the fault {fault.kind}"
        began_ns = fault.began_ns or fault.asked_ns
        events[f"{name} took effect"] += 1
        events[f"{WRITTEN} before {name}"] += sum(
            since_ns <= end_of(write) <= began_ns for write in writes
        )
        if has_failover(fault, record.history.operations, nodes):
            events[f"the other nodes took a write during {name}"] += 1
            leaders = {span.node for span in leaders_at(record, fault.asked_ns)}
            if leaders - spared_majority(fault, nodes):
                events[f"another node took over during {name}"] += 1
        since_ns = began_ns
    return +events  # without those that never happened


def _has_detector(record: RunRecord) -> bool:
    return record.setup is not None and record.setup.has_detector


def _evaluated(message: str) -> str:
    return f"the assertion “{message}” was evaluated"


def _steps_before(
    record: RunRecord, anomaly: Anomaly | None
) -> tuple[dict[int, int], tuple[tuple[int, str], ...]]:
    """Returns the ``steps`` and the ``misses`` of a :class:`Course` until a violation.

    The misses of a step are those of the last round in which it was taken.
    """
    assert record.plan
    steps: dict[int, int] = {}
    misses: dict[int, list[tuple[int, str]]] = {}
    for walk in walks_of(record.faults):
        story = story_of([walk])
        numbers = planned_numbers(walk)
        is_repeated = rounds_in(record.plan, walk.id) > 1
        stride = stride_of(steps_in(record.plan, walk.id))
        scenes = scenes_before(record, anomaly, story) if anomaly else story
        for scene in scenes:
            number = numbers[scene.step]
            step = number % stride if is_repeated else number
            steps.setdefault(step, scene.step)
            misses[step] = [(step, aim) for in_step, aim in misses_of(walk) if in_step == number]
    return steps, tuple(miss for of_step in misses.values() for miss in of_step)

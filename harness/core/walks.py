"""What the record of a walk stores. Reports, suites and the shrinker read it.

A replay repeats the steps of a walk. Whenever the cluster has healed, its leader takes the place of
the original leader. In each hop, the original winner gets the first chance to win the election. A
reduced run takes its steps up to five times, because a step may go another way.

Two changes of the members at once go to the same leader, unless a storm replaces it between them.

A walk does only what a replicated system must survive. It empties only one disk at a time, whose
data a majority still has. At most one server at a time keeps running after a disk error.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from typing import Any, cast

from harness.core.faults import PART_OF, FaultRecord
from harness.core.points import STEPS, visits_of
from harness.core.units import SECOND
from harness.core.values import Value, freeze, thaw

SITUATION = "situation"
"""The noun for what a walk visits, as a kind of point."""
STORY = "story"
"""A figure of a walk: a :class:`Scene` for each step."""
FILES = "files"
"""A figure of a walk on real nodes: its :class:`FileChanges`.

They are no field of a scene, because earlier versions refuse scenes with unknown fields.
"""
TALLY = "tally"
"""A figure of a walk: its :class:`Tally`."""
LESSONS = "walk_lessons"
"""A figure with those fields of the tally that a replay does not repeat.

It lacks a suite's earlier runs, and the steps that were skipped. The digest leaves the figure out.
"""
_LESSONS = "learnt", "has_passed_circle", "late_failovers", "broken_methods", "misses"
UNMET = "unmet"
"""A figure of a walk that has ended at an :class:`Unmet` demand."""
ORDERS = "orders"
"""A figure of a walk with given steps on real nodes: each step's number, and its nodes by place."""
ROUNDS = "rounds"
"""A parameter of a walk: how often it takes its given steps, unless a violation ends it."""
AS_CHOSEN = "as_chosen"
"""A parameter of a walk: its given steps must prove as much as steps that it has chosen."""
LIKE = "like"
"""A key in ``FaultRecord.resolved``: the name of the ordinary nemesis that a step resembles."""
STEP = "step"
"""A key in ``FaultRecord.resolved``: the number of the step that has begun a fault."""

WORKED = "worked: "
"""With the name of an operator's method, a key of :attr:`Tally.learnt` for its successes."""

LEADER, FOLLOWER = "leader", "follower"
AWAY = "away"
MEMBER = "member"
"""The role of a node that is not away while no leader is known."""


@dataclass(frozen=True, slots=True)
class Scene:
    """What happened in one step. Times are in nanoseconds since the start of the load.

    Attributes:
        step: its place in the walk, from 1. Until version 0.7.0, it was the planned number.
        words: whole sentences, such as ``n2 restarted. n2 and n3 took a write.``
        roles: the role of each node at the end of the step.
        fault: the id of the fault that the step has begun or ended.
    """

    step: int
    began_ns: int
    ended_ns: int
    words: str
    roles: Mapping[str, str]
    fault: str = ""


@dataclass(frozen=True, slots=True)
class FileChanges:
    """How the data folder of a node has changed between the ends of two steps.

    ``after`` is the number of the earlier step, or 0 for the start of the walk.
    """

    step: int
    after: int
    node: str
    new: Sequence[str] = ()
    replaced: Sequence[str] = ()
    removed: Sequence[str] = ()


@dataclass(slots=True)
class Tally:
    """What a walk has learnt about its majorities.

    Attributes:
        elections, elections_ns: how often the walk has waited for an election, and for how long.
        needed: the nodes without which the others never served, within ``patience_ns``.
        stalled_ns: when the walk healed the cluster, if its running servers then did not serve.
        failover_ns: the longest time until the others took a write without one node.
        opening_ns: how long it took to take each node away once.
        reached: how often it has reached each row of :mod:`harness.core.checklist`.
        crash_points: its crashes at each point that it has seen.
        power_losses: the time of each, and the name of its move.
        learnt: counts for the later walks of a suite, such as the tries of each move.
        has_passed_circle: whether bare majorities have taken over from each other in turn.
        late_failovers: the absent node, the start and the end of each one that was owed sooner.
        broken_methods: the last error of each operator's method that has never worked.
        misses: the planned number of each step that has missed an aim, and a clause about this.
    """

    hops: int = 0
    duration_ns: int = 0
    elections: int = 0
    elections_ns: int = 0
    needed: Sequence[str] = ()
    patience_ns: int = 0
    stalled_ns: int = 0
    failover_ns: int = 0
    opening_ns: int = 0
    reached: dict[str, int] = field(default_factory=dict)
    crash_points: dict[str, int] = field(default_factory=dict)
    power_losses: list[tuple[int, str]] = field(default_factory=list)
    learnt: dict[str, int] = field(default_factory=dict)
    has_passed_circle: bool = False
    late_failovers: list[tuple[str, int, int]] = field(default_factory=list)
    broken_methods: dict[str, str] = field(default_factory=dict)
    misses: list[tuple[int, str]] = field(default_factory=list)

    def figures(self) -> dict[str, Value]:
        """The stored form. The lessons are JSON in a text, which is easy to leave out."""
        values = asdict(self)
        lessons = {name: values.pop(name) for name in _LESSONS}
        return {TALLY: freeze(values), LESSONS: json.dumps(lessons)}


@dataclass(frozen=True, slots=True)
class Unmet:
    """Something that the system owed, and did not do from one time until another.

    Attributes:
        words: what did not happen, as a clause.
        facts: further sentences.
        nodes: the connected nodes that took no write. Empty for an operator's request.
        was_healed: whether the cluster was healed just before.
        doubt: a clause that says why the system may not be to blame.
        remedy: a sentence about a restart that the walk has tried before its heal.
        kind: the id of the finding, if this is no lack of service.
        question: the :class:`~harness.core.verdict.Sign`, if this may be the system's design.
    """

    since_ns: int
    until_ns: int
    words: str
    facts: str
    nodes: Sequence[str] = ()
    was_healed: bool = True
    doubt: str = ""
    remedy: str = ""
    kind: str = ""
    question: str = ""


def unmet_of(faults: Iterable[FaultRecord]) -> Unmet | None:
    """The demand at which a walk of a run has ended, if there is one."""
    stored: list[Any] = [thaw(fault.took_effect.figures.get(UNMET)) for fault in faults]
    return next((Unmet(**_known_fields(Unmet, one)) for one in stored if one), None)


def tallies_of(faults: Iterable[FaultRecord]) -> list[Tally]:
    """The tally of each walk of a run. Walks of version 0.5.0 have none."""
    tallies = []
    for fault in faults:
        figures: Any = fault.took_effect.figures
        if figures.get(TALLY):
            lessons = json.loads(figures.get(LESSONS, "{}"))
            stored = {**cast(Any, thaw(figures[TALLY])), **lessons}
            tallies.append(Tally(**_known_fields(Tally, stored)))
    return tallies


def _known_fields(kind: Any, stored: Mapping[str, Any]) -> dict[str, Any]:
    """The stored values for which a dataclass has a field. A later version may store more."""
    return {one.name: stored[one.name] for one in fields(kind) if one.name in stored}


def load_s(time_limit_s: float, tally: Tally | None) -> float:
    """How long a load has lasted. A walk on slow servers outlasts its time limit."""
    return max(time_limit_s, tally.duration_ns / SECOND if tally else 0)


def story_of(faults: Iterable[FaultRecord]) -> list[Scene]:
    """The scenes of all walks of a run."""
    stories: list[Any] = [thaw(fault.took_effect.figures.get(STORY, ())) for fault in faults]
    return [Scene(**_known_fields(Scene, scene)) for story in stories for scene in story]


def planned_numbers(walk: FaultRecord) -> dict[int, int]:
    """Maps each scene's number to that of its step in the plan. Shrinking keeps the latter."""
    steps: Any = thaw(walk.took_effect.figures.get(STEPS, ()))
    numbers = {scene.step: scene.step for scene in story_of([walk])}
    if len(steps) == len(numbers):  # A converted walk can have several steps for one scene.
        numbers |= {scene: step["number"] for scene, step in zip(numbers, steps, strict=True)}
    return numbers


def misses_of(walk: FaultRecord) -> list[tuple[int, str]]:
    """See :attr:`Tally.misses`."""
    return [(number, words) for tally in tallies_of([walk]) for number, words in tally.misses]


def file_changes_of(faults: Iterable[FaultRecord]) -> list[FileChanges]:
    """The changes of files in all walks of a run. Walks of version 0.6.0 have none."""
    lists: list[Any] = [thaw(fault.took_effect.figures.get(FILES, ())) for fault in faults]
    return [FileChanges(**_known_fields(FileChanges, one)) for some in lists for one in some]


def walks_of(faults: Sequence[FaultRecord]) -> list[FaultRecord]:
    """The records of whole walks. One that was cut short has no story, but it may have parts."""
    wholes = {fault.resolved.get(PART_OF) for fault in faults if LIKE in fault.resolved}
    return [fault for fault in faults if fault.id in wholes or STORY in fault.took_effect.figures]


def as_ordinary(fault: FaultRecord) -> FaultRecord:
    """A part of a walk with the kind of the fault that it resembles. Other faults stay the same."""
    return replace(fault, kind=str(fault.resolved[LIKE])) if LIKE in fault.resolved else fault


def short_name(fault: FaultRecord) -> str:
    """For example ``fault K1``. A part of a walk has its step instead, such as ``step 4``."""
    return f"step {fault.resolved[STEP]}" if STEP in fault.resolved else f"fault {fault.id}"


def long_name(fault: FaultRecord) -> str:
    """For example ``the kill fault K1``, or ``the kill fault of step 4``."""
    kind = as_ordinary(fault).kind
    name = short_name(fault)
    return f"the {kind} fault of {name}" if STEP in fault.resolved else f"the {kind} {name}"


def ordinary_faults(faults: Sequence[FaultRecord]) -> tuple[FaultRecord, ...]:
    """The faults without whole walks, which do nothing themselves. See :func:`as_ordinary`."""
    wholes = {walk.id for walk in walks_of(faults)}
    return tuple(as_ordinary(fault) for fault in faults if fault.id not in wholes)


def tried_situations(faults: Sequence[FaultRecord]) -> int:
    """The number of different situations that the walks of a run have tried."""
    return len(+visits_of(faults).get(SITUATION, Counter()))

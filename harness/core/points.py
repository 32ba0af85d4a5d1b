"""Fault points: named places at which a server can be stopped, and the visits to them."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from heapq import nsmallest
from random import Random

from harness.core.faults import FaultRecord
from harness.core.values import Record
from harness.core.verdict import CheckResult

POINTS = "points"
"""A figure of a fault or a check: the visits to each point that it has seen."""
POINT_KIND = "point_kind"
"""A figure with the noun for these points."""
CRASH_POINT = "crash point"
LONE_START = "lone start"
"""The kind of a visit after which a node of a cluster only started alone, and was not read."""
OF_STATES = CRASH_POINT, LONE_START
LONE_STARTS = "lone_starts"
"""A figure of a search: how many of its visits to each point were of this kind."""
DURING, MIDDLE = ", during ", "the middle of "
LOAD, RECOVERY = "", "the recovery"
CATCH_UPS = SHORT_CATCH_UP, LONG_CATCH_UP, FORMER_LEADER, NEEDED = (
    "a short catch-up",
    "a long catch-up",
    "a former leader's return",
    "a return that the majority needs",
)
"""What a server does when it reaches a point. This is the end of the point's name."""
STEPS = "steps"
"""A figure of a fault: where it has aimed. A repetition of the fault gets it as a parameter."""


@dataclass(slots=True)
class Points:
    """What the faults of a run know about each point, by its name.

    Attributes:
        visits: includes those in earlier runs of a suite.
        occurrences: how often servers have reached the point.
        misses: how often a fault has waited for it in vain.
        weak: the points at which a fault mostly equals one at another point. They come later.
        activities: for each kind of crash point, what a server does when it reaches a point.
        caused: how often faults have caused each action or a shutdown, by the activity's name.
    """

    visits: Counter[str] = field(default_factory=Counter)
    occurrences: Counter[str] = field(default_factory=Counter)
    misses: Counter[str] = field(default_factory=Counter)
    weak: set[str] = field(default_factory=set)
    activities: defaultdict[str, dict[str, str]] = field(default_factory=lambda: defaultdict(dict))
    caused: Counter[str] = field(default_factory=Counter)
    _events: Counter[str] = field(default_factory=Counter)

    def add(self, reached: Mapping[str, int]) -> None:
        """Counts occurrences."""
        self.occurrences.update(reached)
        for point, count in reached.items():
            self._events.update(dict.fromkeys(events_of(point), count))

    def rank(self, point: str, more_visits: int = 0) -> tuple[int, int]:
        """A sort key: the least visited points first, then the rarest, by powers of two.

        A point is as rare as the rarer event beside it, because threads mix their frequent events
        in many rare orders. The activity does not count, because the usual work continues in it.
        """
        visits = self.visits[point] + more_visits
        if point in self.weak:
            visits = 2 * visits + 2
        frequency = min(self._events[event] for event in events_of(point))
        return visits, frequency.bit_length()

    def turn(self, point: str, planned: int = 0) -> tuple[int, int]:
        """The rank if misses count as visits, because a point may never occur again."""
        return self.rank(point, self.misses[point] + planned)

    def due(
        self,
        points: Collection[str],
        rng: Random,
        planned: Mapping[str, int] | None = None,
        count: int = 1,
    ) -> list[str]:
        """The point whose turn it is, and others that are worth a visit if they occur first.

        These are up to ``count`` points with equally few tries, and all that have a better rank,
        because they were missed or have occurred only in earlier runs. ``planned`` has visits that
        others are about to make.
        """
        planned = planned or {}
        shuffled = rng.sample([*points], len(points))
        turns = {point: self.turn(point, planned.get(point, 0)) for point in shuffled}
        leading = nsmallest(count, shuffled, key=turns.__getitem__)
        if not leading:
            return []
        best_turn = turns[leading[0]]
        fewest_tries, _ = best_turn
        equal = (point for point in leading if turns[point][0] == fewest_tries)
        better = (point for point in (*shuffled, *self.visits) if self.rank(point) < best_turn)
        return [*dict.fromkeys((*equal, *better))]


@lru_cache(maxsize=1 << 16)
def events_of(point: str) -> tuple[str, ...]:
    """The event at which a server stops, and the one before it."""
    return tuple(point.partition(DURING)[0].split(", after "))


def point_words(point: str) -> str:
    """The name of a crash point as the end of a sentence: ``between “write a” and “sync a”``."""
    event, *earlier = events_of(point)
    if event.startswith(MIDDLE):
        words = f"in the middle of “{event.removeprefix(MIDDLE)}”"
    elif earlier:
        words = f"between “{earlier[0]}” and “{event}”"
    else:
        words = f"just before “{event}”"
    activity = point.partition(DURING)[2]
    return words if activity in (LOAD, NEEDED) else f"{words}{DURING}{activity}"


def visits_of(
    faults: Iterable[FaultRecord], results: Iterable[CheckResult] = ()
) -> dict[str, Counter[str]]:
    """A run's visits by the kind and the name of the point. Points that it only saw have 0."""
    # Faults without steps have crashed at random, and list only the points that they hit.
    aimed = [fault.took_effect.figures for fault in faults if STEPS in fault.took_effect.figures]
    visits: dict[str, Counter[str]] = {}
    for figures in (*aimed, *(result.figures for result in results)):
        if isinstance(points := figures.get(POINTS), Record):
            counts = {name: count for name, count in points.items if isinstance(count, int)}
            kind = str(figures.get(POINT_KIND, CRASH_POINT))
            visits.setdefault(kind, Counter()).update(counts)
        if isinstance(lone_starts := figures.get(LONE_STARTS), Record):
            counts = {name: count for name, count in lone_starts.items if isinstance(count, int)}
            # The visits to crash points include these, so they move to their own kind.
            visits[LONE_START] = Counter(counts)
            visits[CRASH_POINT].subtract(counts)
    return visits

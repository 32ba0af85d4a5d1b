"""Fault points: named places at which a server can be stopped, and the visits to them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from harness.core.faults import FaultRecord
from harness.core.plan import VM, RunSpec
from harness.core.values import Record
from harness.core.verdict import CheckResult

POINTS, POINT_KIND, CRASH_POINT = "points", "point_kind", "crash point"
"""Figures of a fault or a check: the visits to each point that it has seen, and their noun."""
DURING = ", during "
STEPS = "steps"
"""A figure of a fault: where it has aimed. A repetition of the fault gets it as a parameter."""


@dataclass(slots=True)
class Points:
    """What the faults of a run know about each point, by its name.

    Attributes:
        visits: includes those in earlier runs of a suite.
        occurrences: how often servers have reached the point.
        misses: how often a fault has waited for it in vain.
    """

    visits: Counter[str] = field(default_factory=Counter)
    occurrences: Counter[str] = field(default_factory=Counter)
    misses: Counter[str] = field(default_factory=Counter)
    _events: Counter[tuple[str, str]] = field(default_factory=Counter)

    def add(self, reached: Mapping[str, int]) -> None:
        """Counts occurrences."""
        self.occurrences.update(reached)
        for point, count in reached.items():
            self._events.update(dict.fromkeys(_events_of(point), count))

    def rank(self, point: str) -> tuple[int, int]:
        """The least visited points come first, and among them the rarest, by powers of two.

        A point is as rare as the rarer event beside it, because threads mix their frequent events
        in many rare orders.
        """
        frequency = min(self._events[event] for event in _events_of(point))
        return self.visits[point], frequency.bit_length()

    def turn(self, point: str, planned: int = 0) -> tuple[int, int]:
        """The rank if misses count as visits, because a point may never occur again."""
        visits, frequency = self.rank(point)
        return visits + self.misses[point] + planned, frequency


def searches_states(spec: RunSpec) -> bool:
    """Whether the options ask for all crash states of one node, instead of crashes under load."""
    is_direct = spec.runtime not in ("sim", VM)
    return is_direct and spec.nemeses == ("crash:every",) and len(spec.node_names) == 1


def _events_of(point: str) -> list[tuple[str, str]]:
    events, _, activity = point.partition(DURING)
    return [(event, activity) for event in events.split(", after ")]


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
            visits.setdefault(str(figures.get(POINT_KIND, CRASH_POINT)), Counter()).update(counts)
    return visits

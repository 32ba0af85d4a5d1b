"""The story of a walk: its steps with the roles of the nodes, and those near a violation."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass

from harness.analysis.dead_servers import dead_since
from harness.analysis.walk_suspects import likely_starts, scenes_before
from harness.core.faults import FaultRecord
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.core.walks import LIKE, STEP, STORY, Scene, story_of
from harness.reports.words import columns, counted, instant, shorten

FEWEST_NEAR, MOST_NEAR = 4, 10
"""How many steps before a violation are shown first."""


@dataclass(frozen=True, slots=True)
class Story:
    """All steps of a run's walks.

    Attributes:
        near: the last steps before the violation. Empty if there is no violation, or no such step.
        earlier: the number of steps before these.
    """

    scenes: Sequence[Scene]
    near: Sequence[Scene] = ()
    earlier: int = 0

    @classmethod
    def of(cls, record: RunRecord, anomaly: Anomaly | None) -> Story | None:
        """The story of a run. None if the run has taken no step.

        :attr:`near` has all steps before the violation if they are few. Otherwise it goes back to
        the earliest likely start, within :data:`FEWEST_NEAR` and :data:`MOST_NEAR` steps.
        """
        scenes = sorted(story_of(record.faults), key=lambda scene: scene.began_ns)
        if not scenes:
            return None
        if anomaly is None:
            return cls(scenes)
        before = scenes_before(record, anomaly, scenes)
        if (dead_ns := dead_since(record, anomaly)) is not None:
            before = [scene for scene in before if scene.began_ns <= dead_ns]
        suspected = len(before) - min(likely_starts(record, anomaly, before), default=0)
        shown = len(before) if len(before) <= MOST_NEAR else max(FEWEST_NEAR, suspected)
        near = before[-min(shown, MOST_NEAR) :]
        return cls(scenes, near, len(before) - len(near))

    def last(self, number: int) -> Story:
        """The story with only the last steps in :attr:`near`."""
        return Story(self.scenes, self.near[-number:], self.earlier + len(self.near[:-number]))

    def is_near(self, place: int) -> bool:
        """Whether the step at this place in :attr:`scenes` is in :attr:`near`."""
        return self.earlier <= place < self.earlier + len(self.near)

    def place_at(self, at_ns: int) -> int | None:
        """The place in :attr:`scenes` of the step at a time. None before and after the walk."""
        place = bisect_right(self.scenes, at_ns, key=lambda scene: scene.began_ns)
        return place - 1 if place and at_ns <= self.scenes[-1].ended_ns else None

    def place_of(self, fault: FaultRecord) -> int | None:
        """The place of the step that began a fault. None if no step did."""
        if LIKE not in fault.resolved:
            return None
        place = self.place_at(fault.began_ns or fault.asked_ns)
        if place is None:
            return None
        # The fault of a storm's step may begin only during a later step.
        for earlier in range(place, -1, -1):
            if self.scenes[earlier].step == fault.resolved.get(STEP):
                return earlier
        return place

    def origin(self, fault: FaultRecord) -> str:
        """Says which step began a fault. Empty if the fault is no part of the walk."""
        if (place := self.place_of(fault)) is not None:
            return f"in step {self.scenes[place].step}"
        return "after the last step" if LIKE in fault.resolved else ""

    @property
    def nodes(self) -> list[str]:
        """The nodes that have roles."""
        names = {node for scene in self.scenes for node in scene.roles}
        return sorted(names, key=lambda node: (len(node), node))

    @property
    def heading(self) -> str:
        """Says which steps are :attr:`near`."""
        if self.earlier:
            before = self.earlier + len(self.near)
            number = f" {len(self.near)}" if self.near[1:] else ""
            return f"The last{number} of {before:,} steps before the violation"
        return f"The {counted(len(self.near), 'step').removeprefix('1 ')} before the violation"

    @property
    def words(self) -> str:
        """The steps before the violation as one paragraph."""
        return " ".join(shorten(scene.words) for scene in self.near)


def banded_faults(record: RunRecord) -> list[FaultRecord]:
    """The faults that plots show as bands. Those of a walk are too many, so it shows its steps."""
    has_steps = any(fault.took_effect.figures.get(STORY) for fault in record.faults)
    return [fault for fault in record.ordinary_faults if not (has_steps and LIKE in fault.resolved)]


def heads(scenes: Sequence[Scene]) -> list[str]:
    """The aligned beginnings of a line for each step, with its number and its time."""
    rows = [(str(scene.step), instant(scene.began_ns)) for scene in scenes]
    return [f"{head}  " for head in columns(rows, right=2)]

"""The table of a walk's steps, with the state of each node and the moments of the proof."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.analysis.operation_context import end_of
from harness.core.walks import Scene
from harness.reports.copies import through
from harness.reports.model import Report
from harness.reports.node_states import NodeStates, State
from harness.reports.step_facts import Fact, most_telling
from harness.reports.story import Story

MOST_FACTS = 6


@dataclass(frozen=True, slots=True)
class Row:
    """A step with the ids of the faults that it began, its part of the proof, and its facts."""

    place: int
    scene: Scene
    faults: Sequence[str]
    marks: Sequence[str]
    cells: Sequence[State]
    facts: Sequence[Fact]


@dataclass(frozen=True, slots=True)
class StepTable:
    """All steps, those that may explain the violation, and the nodes at the violation."""

    rows: Sequence[Row]
    near: Sequence[Row]
    at_violation: Sequence[State]

    @classmethod
    def of(cls, report: Report, story: Story) -> StepTable:
        """The table for the story of a report."""
        states = NodeStates(report.record)
        nodes = story.nodes
        faults = defaultdict[int | None, list[str]](list)
        for fault in report.record.ordinary_faults:
            faults[story.place_of(fault)].append(fault.id)
        marks = defaultdict[int | None, list[str]](list)
        for at_ns, words in sorted(_moments(report)):
            marks[story.place_at(at_ns)].append(words)
        rows = []
        for place, scene in enumerate(story.scenes):
            cells = [states.after(scene, node) for node in nodes]
            facts = most_telling(report.facts.get(place, ()), MOST_FACTS)
            rows.append(Row(place, scene, faults[place], marks[place], cells, facts))
        wrong_ns = report.violation_ns
        # The walk can take further steps between the first sign and the answer in the proof.
        before = [row for row in rows if wrong_ns is None or row.scene.began_ns <= wrong_ns]
        near = [row for row in before if story.near and (row.marks or story.is_near(row.place))]
        unknown = State("", "unknown")
        at_violation = [
            unknown if wrong_ns is None else states.at(node, wrong_ns) for node in nodes
        ]
        return cls(rows, near, at_violation)


def _moments(report: Report) -> Iterator[tuple[int, str]]:
    for actor in report.drawn_actors:
        yield end_of(actor.operation), actor.label
    if write := report.followed:
        for at_ns, copy in write.losses:
            yield at_ns, f"{copy.node} lost {write.name}{through(copy)}"

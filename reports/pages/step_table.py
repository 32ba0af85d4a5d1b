"""The table of a walk's steps, with the state of each node and the moments of the proof."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from harness.analysis.operation_context import end_of
from harness.core.walks import AWAY, LEADER, Scene
from harness.reports.copies import through
from harness.reports.model import Report
from harness.reports.node_states import DOWN, NodeStates
from harness.reports.story import Story


class Cell(NamedTuple):
    """The state of a node. ``role`` decides its colour."""

    role: str
    words: str
    detail: str = ""


@dataclass(frozen=True, slots=True)
class Row:
    """A step with the ids of the faults that it began, and what it saw of the proof."""

    place: int
    scene: Scene
    faults: Sequence[str]
    marks: Sequence[str]
    cells: Sequence[Cell]


@dataclass(frozen=True, slots=True)
class StepTable:
    """All steps, those that may explain the violation, and the nodes at the violation."""

    rows: Sequence[Row]
    near: Sequence[Row]
    at_violation: Sequence[Cell]

    @classmethod
    def of(cls, report: Report, story: Story) -> StepTable:
        """The table for the story of a report."""
        states, nodes = NodeStates(report.record), story.nodes
        faults = defaultdict[int | None, list[str]](list)
        for fault in report.record.ordinary_faults:
            faults[story.place_of(fault)].append(fault.id)
        marks = defaultdict[int | None, list[str]](list)
        for at_ns, words in sorted(_moments(report)):
            marks[story.place_at(at_ns)].append(words)
        rows = []
        for place, scene in enumerate(story.scenes):
            cells = [
                _cell(states, node, scene.ended_ns, scene.roles.get(node, "")) for node in nodes
            ]
            rows.append(Row(place, scene, faults[place], marks[place], cells))
        wrong_ns = report.violation_ns
        # The walk can take further steps between the first sign and the answer in the proof.
        before = [row for row in rows if wrong_ns is None or row.scene.began_ns <= wrong_ns]
        near = [row for row in before if story.near and (row.marks or row.place >= story.earlier)]
        last = [Cell("", "") if wrong_ns is None else _cell(states, one, wrong_ns) for one in nodes]
        return cls(rows, near, [cell if cell.words else Cell("", "unknown") for cell in last])


def _moments(report: Report) -> Iterator[tuple[int, str]]:
    for actor in report.counterexample.actors if report.counterexample and report.drawn else ():
        yield end_of(actor.operation), actor.label
    if write := report.followed:
        for at_ns, copy in write.losses:
            yield at_ns, f"{copy.node} lost {write.name}{through(copy)}"


def _cell(states: NodeStates, node: str, at_ns: int, noted: str = "") -> Cell:
    """``noted`` is the role that the walk has noted. What a node has reported is more exact."""
    span, absence = states.role(node, at_ns), states.absence(node, at_ns)
    role = span.role if span else noted
    term = f"term {span.term}" if span and span.term else ""
    if DOWN in (role, absence):
        return Cell(AWAY, DOWN)
    if absence or noted == AWAY:
        belief = ", ".join(filter(None, (LEADER, term))) if role == LEADER else ""
        return Cell(AWAY, absence or AWAY, belief)
    return Cell(role, role, term)

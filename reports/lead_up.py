"""The few sentences that lead from the write of a walk's proof to the violation."""

from __future__ import annotations

from collections.abc import Sequence

from harness.analysis.operation_context import end_of, write_of
from harness.core.operations import Operation
from harness.core.run import RunRecord
from harness.core.walks import LEADER, Scene
from harness.reports.model import Report
from harness.reports.node_states import NodeStates
from harness.reports.words import counted, instant, joined, shorten

MOST_STEPS = 3


def lead_up(report: Report) -> list[str]:
    """Empty unless a walk has a violation. Without a write in the proof, it has the last steps."""
    story, wrong_ns = report.story, report.violation_ns
    if not (story and story.near and report.anomaly) or wrong_ns is None:
        return []
    scenes = [scene for scene in story.scenes if scene.began_ns <= wrong_ns]
    write = write_of(report.record, report.anomaly)
    if write and end_of(write) <= wrong_ns:
        later = [scene for scene in scenes if scene.began_ns > end_of(write)]
        lines = [_acknowledgement(report.record, write, story.nodes), *_steps(later)]
    else:
        lines = _steps(scenes[-MOST_STEPS:])
    return [*lines, f"At {instant(wrong_ns)}, the violation showed."]


def _acknowledgement(record: RunRecord, write: Operation, nodes: Sequence[str]) -> str:
    states, at_ns, clauses = NodeStates(record), end_of(write), []
    for node in nodes:
        if absence := states.absence(node, at_ns):
            clauses.append(f"{node} was {absence}")
        elif (span := states.role(node, at_ns)) and span.role == LEADER:
            clauses.append(f"{node} led")
    during = f", while {joined(tuple(clauses), 'and')}" if clauses else ""
    return f"At {instant(at_ns)}, “{shorten(write.words())}” was acknowledged{during}."


def _steps(scenes: Sequence[Scene]) -> list[str]:
    lines = [shorten(scene.words) for scene in scenes]
    if len(lines) > MOST_STEPS:
        lines[1:-1] = [f"{counted(len(lines) - 2, 'more step')} followed."]
    return lines

"""The few sentences that lead from the write of a walk's proof to the violation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.analysis.operation_context import culprit_of, end_of, write_of
from harness.analysis.rare_lines import Weight
from harness.analysis.service import called_node
from harness.core.operations import Operation
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.walks import LEADER
from harness.reports.model import Report
from harness.reports.node_states import NodeStates
from harness.reports.story import Story
from harness.reports.words import counted, instant, joined, shorten

MOST_STEPS = 3


def lead_up(report: Report) -> list[str]:
    """Describes the steps from the write of a proof to the violation. Empty except for a walk.

    If no write of the proof ended before the violation, it describes the last steps.
    """
    story = report.story
    wrong_ns = report.violation_ns
    if not (story and story.near and report.anomaly) or wrong_ns is None:
        return []
    last = story.earlier + len(story.near) - 1
    write = write_of(report.record, report.anomaly)
    if write and end_of(write) <= wrong_ns:
        first = story.place_at(end_of(write))
        lines = [_acknowledgement(report.record, write, story, first)]
        lines += _later_steps(report, story, range(0 if first is None else first + 1, last + 1))
    else:
        first = max(0, last + 1 - MOST_STEPS)
        lines = [_step(story, place) for place in range(first, last + 1)]
    if report.dead_ns is not None:
        return lines
    return [*lines, f"At {instant(wrong_ns)}, the violation showed.{_clue(report, story, first)}"]


def _acknowledgement(record: RunRecord, write: Operation, story: Story, place: int | None) -> str:
    """Says when a write was acknowledged, and which nodes led or were away at that time.

    ``place`` is that of the step at this time. It is None outside the walk.
    """
    states = NodeStates(record)
    at_ns = end_of(write)
    clauses = []
    for node in story.nodes:
        if absence := states.absence(node, at_ns):
            clauses.append(f"{node} was {absence}")
        elif (span := states.role(node, at_ns)) and span.role == LEADER:
            clauses.append(f"{node} led")
    during = f", while {joined(tuple(clauses), 'and')}" if clauses else ""
    words = f"“{shorten(write.words())}” was acknowledged{during}."
    if place is None:
        return f"At {instant(at_ns)}, {words}"
    return f"{_step(story, place)} In this step, {words}"


def _later_steps(report: Report, story: Story, places: Sequence[int]) -> Iterator[str]:
    """Describes the steps. Of many, it keeps the last one and the first loss of the write."""
    losses = report.followed.losses if report.followed else ()
    first_loss = [story.place_at(at_ns) for at_ns, _ in losses[:1]]
    skipped = 0
    for place in places:
        if len(places) < MOST_STEPS or place in (*first_loss, places[-1]):
            gap = f"{counted(skipped, 'more step')} followed. " if skipped else ""
            yield gap + _step(story, place)
            skipped = 0
        else:
            skipped += 1


def _step(story: Story, place: int) -> str:
    scene = story.scenes[place]
    return f"Step {scene.step}: {shorten(scene.words)}"


def _clue(report: Report, story: Story, first: int | None) -> str:
    """A sentence with the most telling log line before the violation, from a step on.

    A line that is only rare must come from the node that gave the wrong answer.
    """
    assert report.anomaly
    culprit = culprit_of(report.record, report.anomaly)
    wrong_ns = report.violation_ns or 0
    node = called_node(culprit) if culprit else ""
    facts = [
        fact
        for place in range(first or 0, len(story.scenes))
        for fact in report.facts.get(place, ())
        if fact.is_logged and fact.at_ns <= wrong_ns
        if fact.weight is Weight.OUT_OF_ORDER or (fact.weight >= Weight.RARE and node in fact.nodes)
    ]
    if not facts:
        return ""
    best = max(facts, key=lambda fact: (fact.weight, fact.at_ns))
    return f" {show_ms(wrong_ns - best.at_ns)} earlier, {best}."

"""Tests that all views tell a walk as a story, and do not show it as one long fault."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from io import StringIO

from rich.console import Console as Terminal

from harness.analysis.operation_context import end_of, write_of
from harness.analysis.walk_suspects import likely_starts
from harness.core.verdict import Anomaly
from harness.reports import final, steps
from harness.reports.exports import issue
from harness.reports.exports.json_output import json_line
from harness.reports.lead_up import lead_up
from harness.reports.model import build, fault_summary
from harness.reports.pages import html
from harness.reports.story import MOST_NEAR
from harness.reports.terminal.live import panel
from harness.reports.terminal.progress import Progress
from harness.runs.triage.steps import triage
from tests.unit.reports.records import stale_read, valid
from tests.unit.reports.walks import scene, walked

WHOLE = re.compile(r"WK1(?!\.\d)|a walk of short steps")


def test_only_the_last_steps_before_the_violation_are_printed() -> None:
    report = build(triage(walked(stale_read())))
    story, at_ns = report.story, report.violation_ns
    assert story and at_ns and len(story.near) <= MOST_NEAR
    assert story.near[-1].began_ns <= at_ns < story.near[-1].ended_ns
    printed = "\n".join(final.lines(report))
    numbers = re.findall(r"^ +(\d+) +[\d.]+ s  n\d", printed, re.MULTILINE)
    assert numbers == [str(one.step) for one in story.near]
    assert story.heading in printed
    assert story.words in issue.text(report)


def test_the_top_of_the_page_leads_from_the_write_to_the_violation() -> None:
    report = build(triage(walked(stale_read())))
    first, *_, last_step, _ = lines = lead_up(report)
    assert "was acknowledged" in first and len(lines) <= 5
    story = report.story
    during = story.scenes[story.place_at(end_of(write_of(report.record, report.anomaly)))]
    assert first.startswith(f"Step {during.step}: {during.words} In this step")
    assert last_step.endswith(f"Step {story.near[-1].step}: {story.near[-1].words}")
    assert first in html.render(report).partition("</section>")[0]
    assert lead_up(build(walked(valid()))) == lead_up(build(stale_read())) == []


def test_the_whole_walk_is_no_fault_in_any_view() -> None:
    record = triage(walked(stale_read()))
    report = build(record)
    views = (*final.lines(report), *steps.lines(record), issue.text(report), html.render(report))
    assert not any(map(WHOLE.search, views))
    assert fault_summary(record) == (
        "300 steps",
        "150 faults, all took effect, all undone",
    )


def test_the_plot_has_steps_in_place_of_bands() -> None:
    page = html.render(build(walked(valid(), rounds=1)))
    data = json.loads(page.partition('id="data">')[2].partition("</script>")[0])
    assert (data["faults"], [number for number, *_ in data["steps"]]) == ([], [1, 2, 3, 4])
    assert page.count('data-role="away"') == 4


def test_the_live_panel_shows_the_parts_in_force() -> None:
    whole, part, _ = (replace(one, ended_ns=None) for one in walked(valid(), rounds=1).faults)
    terminal = Terminal(file=StringIO(), width=100, record=True)
    terminal.print(panel(Progress(faults={whole.id: whole, part.id: part})))
    shown = terminal.export_text()
    assert "WK1.1 pause n5 was paused" in shown
    assert not WHOLE.search(shown)


def test_the_words_of_a_step_stay_text() -> None:
    report = build(walked(stale_read(), suffix=" <img src=x>\x1b[2J"))
    assert "<img src=x>" not in html.render(report)
    assert "\x1b" not in "".join((*final.lines(report), issue.text(report)))


def test_json_has_the_steps_and_counts_the_parts() -> None:
    record = walked(valid(), rounds=1)
    assert record.plan
    record = replace(record, plan=replace(record.plan, schedule=record.plan.schedule[:1]))
    data = json.loads(json_line(record))
    assert data["stats"]["faults"] == {"planned": 2, "injected": 2, "proven": 2, "healed": 2}
    assert [step["roles"]["n1"] for step in data["walk"]["steps"]][:2] == ["follower", "away"]
    assert "walk" not in json.loads(json_line(valid()))


def test_the_last_leave_of_the_node_that_shows_a_violation_is_suspected_first() -> None:
    away = [("n2",), (), ("n1",), ("n1", "n2"), ("n2",), (), ("n4",)]
    scenes = [scene(number, "", *nodes) for number, nodes in enumerate(away, 1)]
    anomaly = Anomaly("stale read", "", nodes=("n2",))
    assert likely_starts(valid(), anomaly, scenes)[:3] == [3, 2, 6]

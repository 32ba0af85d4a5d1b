"""Tests the settings, the next step and the explanation of a run in all views."""

from __future__ import annotations

import json
import re
import xml.etree.ElementTree as ET
from dataclasses import replace
from html import unescape

import pytest
from markupsafe import escape

from harness.core.faults import Proof
from harness.core.operations import History
from harness.core.results.explanation import Estimate, Explanation
from harness.core.results.settings import Settings
from harness.core.run import RunRecord
from harness.reports import build, final, json_line
from harness.reports.counterexample import counterexample_of
from harness.reports.curve import MOST_LABELS, Curve, percent
from harness.reports.exports import issue, junit
from harness.reports.pages import html, lanes, overview
from harness.runs.judge.verdict import with_doubt
from harness.runs.triage.steps import triage
from tests.unit.reports import explanations, records
from tests.unit.reports.transactions import SKEW


def first_screen(record: RunRecord) -> str:
    page = html.render(build(record))
    return page[page.index('<section class="verdict') : page.index("</header>")]


def views(record: RunRecord) -> list[str]:
    """The first screen, the console and JUnit as plain text without line breaks."""
    report = build(record)
    texts = (first_screen(record), " ".join(final.lines(report)), junit.render(report))
    return [" ".join(unescape(re.sub("<[^>]*>", "", it)).split()) for it in texts]


def with_plan(record: RunRecord, **changes) -> RunRecord:
    assert record.plan is not None
    return replace(record, plan=replace(record.plan, **changes))


def test_every_view_has_the_settings_and_the_explanation():
    record = explanations.simulated()
    assert record.explanation is not None
    report = build(record)
    for text in (*views(record), issue.text(report)):
        assert re.search("write concern:? w=1", text) and record.explanation.sentence in text
    assert all(it in issue.text(report) for it in (explanations.METHOD, "partition F2 cut off"))
    found = ET.fromstring(junit.render(report)).findall("testsuite/properties/property")
    data = json.loads(json_line(record))
    assert {it.get("name"): it.get("value") for it in found} == data["settings"]
    assert data["settings"] == explanations.SETTINGS.values
    assert data["explanation"]["jumps"][0]["after"]["probability"] == 0.96
    assert len(data["explanation"]["estimates"]) == len(record.explanation.estimates)


def test_only_the_bug_report_asks_for_settings():
    advice, error = Settings(advice="Add them."), Settings(error="It raised.")
    broken = replace(records.stale_read(), settings=advice)
    assert not any("Settings" in it for it in views(broken))
    assert "Add them." in html.render(build(broken)).partition("Text for a bug report")[2]
    assert not any("Settings" in it for it in views(replace(records.valid(), settings=advice)))
    assert all("It raised." in it for it in views(replace(records.valid(), settings=error))[:2])


def test_texts_stay_texts():
    hostile = f"{records.HOSTILE}\x1b[2J\n::error::"
    record = replace(explanations.simulated(hostile), settings=Settings({hostile: hostile}))
    report = build(record)
    page, console = html.render(report), final.lines(report)
    assert "<img" not in page and "\x1b" not in page + issue.text(report)
    assert all(it.isprintable() for it in console)
    ET.fromstring(junit.render(report))


def test_the_console_breaks_lines_between_settings():
    values = {f"name {it}": "a value of five words" for it in range(9)} | {"long": "x " * 80}
    lines = final.lines(build(replace(records.stale_read(), settings=Settings(values))))
    assert sum(it.count("a value of five words") for it in lines) == 9
    assert all(len(it) <= 80 for it in lines if "runs/" not in it and "harness " not in it)


def next_step(record: RunRecord) -> str:
    (command,) = re.findall(r"<code id=\"command[^>]*>([^<]*)", first_screen(record))
    return unescape(command)


def test_the_first_screen_has_the_one_command_that_helps_most():
    kill = records.fault("K1", "kill", 1, 2, "n1 SIGKILL")
    unclear = with_plan(
        replace(records.stale_read(), roles=(), faults=(kill,)), runtime="sim", simulated=True
    )
    unclear = replace(unclear, ending=replace(unclear.ending, cause=None))
    assert next_step(unclear).startswith("harness explain ")
    explained = replace(unclear, explanation=explanations.flat().explanation)
    real = with_plan(unclear, runtime="docker", simulated=False)
    for record in (explained, real, records.stale_read()):
        assert next_step(record).startswith("harness shrink ")
    assert next_step(with_plan(explained, shrunk_from="runs/1")).startswith("harness replay ")
    assert next_step(records.valid()).endswith("--test-count 20")
    assert next_step(records.unknown()).endswith("--timeout 600")


def test_the_next_step_fits_the_reason_of_an_inconclusive_run():
    def after(**changes) -> str:
        return next_step(replace(run, ending=with_doubt(run, "too little"), **changes))

    run = records.valid()
    assert "--time-limit 120" in after()
    assert "--nemesis none" in after(history=History(()))
    in_vain = replace(run.faults[0], took_effect=Proof(False, "no packets"))
    assert "--time-limit" not in after(faults=(in_vain,))


def test_a_doubt_about_a_simulated_run_names_the_simulation():
    doubted = with_doubt(with_plan(records.valid(), simulated=True), "no step fitted.")
    assert doubted.sentence == "In the simulation, the run tested too little: no step fitted."


def test_the_next_step_after_a_weak_isolation_level_is_a_stronger_one():
    spec = replace(records.PLAN.spec, isolation="read-committed", promise="serializable")
    run = triage(with_plan(SKEW, spec=spec))
    assert "--isolation serializable" in next_step(run)
    assert next_step(triage(SKEW)).startswith("harness shrink")


def test_a_proof_keeps_the_ends_of_long_values_and_names_no_unclear_value():
    def legal(*values: str) -> str:
        example = counterexample_of(records.stale_read(), replace(records.STALE, legal=values))
        assert example is not None
        return example.sentence(example.actors[-1])

    assert re.search(r"x1 or x+…x+2\.$", legal("x" * 99 + "1", "x" * 99 + "2"))
    assert "Legal" not in legal("?")


def test_the_other_commands_are_below_the_counterexample():
    report = build(records.stale_read())
    above, below = html.render(report).split('<svg class="ce"', 1)
    assert len(report.commands) == 5
    for command in report.commands:
        code = f">{escape(command.text)}</code>"
        assert (code in above, code in below) == (command.is_next, not command.is_next)
    assert 'id="issue"' in below


def test_the_still_picture_has_the_time_axis_of_the_nodes():
    report = build(explanations.simulated())
    drawn = ET.fromstring(str(overview.probability(report, "p")))
    nodes = ET.fromstring(str(lanes.whole(report.record, report.violation_ns, "n")))
    dots = [(it.get("cx"), float(it.attrib["cy"])) for it in drawn.findall("circle")]
    # The last estimate is at the violation, and has the highest probability.
    assert [it.get("x1") for it in nodes.findall("line[@class='violation']")] == [dots[-1][0]]
    assert dots[-1][1] == min(y for _, y in dots) < dots[0][1]
    labels = [it.text or "" for it in drawn.findall("text[@class='flag']")]
    assert ["F2" in it for it in labels] == [True, False] and "n4 became leader" in labels[1]


def test_moments_that_are_close_look_different():
    curve = build(explanations.simulated()).curve
    assert curve is not None
    assert len({row[0] for row in curve.rows}) == len(curve.points) == 13
    assert [row[0] for row in curve.rows if row[-1]] == ["22.0000 s", "22.4100 s"]


def test_only_the_largest_jumps_have_labels():
    explanation = explanations.real().explanation
    assert explanation is not None
    moments = [explanations.estimate(at, 1) for at in (5, 1, 4, 2, 3)]
    jumps = tuple(replace(explanation.jumps[0], after=it, events=()) for it in moments)
    curve = Curve.of(replace(explanation, jumps=jumps), records.stale_read(), records.STALE)
    assert [it.end for it in curve.labelled] == sorted(it.at_ns for it in moments[:MOST_LABELS])


def test_on_real_nodes_the_probability_changes_only_when_a_fault_begins():
    curve = build(explanations.real()).curve
    assert curve is not None
    fault_ns = records.FAULTS[1].asked_ns
    assert [it.violations for it in curve.outline if it.at_ns == fault_ns] == [0]
    assert [it.start for it in curve.rises] == [fault_ns] and len(curve.rows) == 3
    assert (curve.outline[-1].at_ns, curve.outline[-1].violations) == (records.STALE.at_ns, 5)


def test_a_wide_jump_names_no_trigger():
    explanation = explanations.simulated().explanation
    assert explanation is not None
    narrow = explanation.jumps[0]
    wide = replace(narrow, before=explanations.estimate(22200, 17))
    curve = build(explanations.explained(replace(explanation, jumps=(narrow, wide)))).curve
    assert curve is not None
    assert ["trigger" in it.events[0] for it in curve.rises] == [True, False]


def test_the_verdict_says_if_another_violation_was_explained():
    record = explanations.simulated()
    assert record.explanation is not None
    other = replace(record, explanation=replace(record.explanation, kind="two-headed"))
    assert all("two-headed" in it or "two headed" in it for it in views(other))


def test_commands_do_not_name_the_link_to_the_latest_run(tmp_path):
    (tmp_path / "first").mkdir()
    (tmp_path / "link").symlink_to("first")
    assert next_step(replace(records.stale_read(), folder=tmp_path / "link")).endswith("/first")


def test_rounding_makes_nothing_certain():
    assert [*map(percent, (0, 0.001, 0.999, 1))] == ["0%", "1%", "99%", "100%"]


@pytest.mark.parametrize("estimates", [(), (Estimate(0, 0, 0, 0.0, 1.0),)])
def test_without_a_result_there_is_only_the_sentence(estimates):
    record = explanations.explained(Explanation("stale-read", "No run ended.", "", estimates))
    assert "No run ended." in first_screen(record)
    assert 'id="plot-probability"' not in html.render(build(record))
    assert json.loads(json_line(record))["explanation"]["sentence"] == "No run ended."


def test_a_run_that_passes_a_later_check_shows_no_explanation():
    assert (
        build(replace(records.valid(), explanation=explanations.flat().explanation)).curve is None
    )


def test_the_last_screen_names_a_take_over_beside_a_violation():
    def last_screen(record):
        liveness = replace(records.GOOD[0], figures={"taken_over_ns": 5_000_000_000})
        report = build(replace(record, results=(*record.results, liveness)))
        return " ".join(final.details(report, rows=23))

    assert "Fresh clients took over" in last_screen(records.stale_read())
    assert "Fresh clients" not in last_screen(records.valid())


def test_a_search_of_crash_states_explains_the_seconds_in_its_headline():
    record = with_plan(records.stale_read(), searches_crashes=True)
    record = replace(record, faults=(records.fault("C1", "crash", 1, 21, "killed"),))
    ending = replace(record.ending, sentence="A read was stale by up to 21 s.")
    for text in views(replace(record, ending=ending))[:2]:
        assert "include up to 20 s in which the server was down" in text
    assert not build(replace(record, ending=replace(ending, sentence="It is gone."))).wait_words

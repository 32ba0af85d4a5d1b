"""Tests that the last screen of a run has its verdict, its findings and one next step."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.results.causes import Cause, CauseTest
from harness.core.results.findings import Finding, Witness
from harness.core.results.harms import Harm
from harness.core.results.settings import Settings
from harness.core.run import RoleSpan, RunRecord
from harness.reports import build, final
from harness.reports.exports import issue
from harness.reports.pages import html
from tests.unit.reports import records
from tests.unit.reports.walks import walked

MANY_SETTINGS = Settings({f"setting {number}": "a long value " * 3 for number in range(20)})


def last_screen(record: RunRecord) -> str:
    """The rows that a terminal of 80 x 24 shows above the prompt."""
    lines = *final.verdict(record), *final.details(build(record), rows=23)
    rows = [line[start : start + 80] for line in lines for start in range(0, len(line) or 1, 80)]
    assert len(rows) <= 23
    return "\n".join(rows)


@pytest.mark.parametrize("settings", [0, 2, 4, 6, 8, 20])
def test_the_verdict_and_the_cause_are_there_once(settings: int) -> None:
    values = dict([*MANY_SETTINGS.values.items()][:settings])
    # If n4 is no new leader and there are no settings, all fits on the screen.
    roles = (*records.ROLES, RoleSpan("n4", "leader", 4, 0, 1))
    screen = last_screen(replace(records.stale_read(), settings=Settings(values), roles=roles))
    for words in (
        "✕ BROKEN",
        "Process 7 read 3",
        "The answer came from n2",
        "Next: ",
        "report.html",
        "read → 3",
    ):
        assert screen.count(words) == 1, words
    assert "harness check" not in screen
    assert ("Full report" in screen) == (settings > 0)


@pytest.mark.parametrize("number", [3, 9, 30])
def test_the_findings_of_a_search_share_the_screen(number: int) -> None:
    record = records.stale_read()
    defects = tuple(
        Finding(
            "1",
            f"<{place}>",
            Harm.LOST,
            likely_cause=Cause(evidence=(f"Cause {place}. " + "Long. " * 50,), test=CauseTest()),
            witness=Witness(folder=f"findings/{place}" if place else ""),
        )
        for place in range(number)
    )
    screen = last_screen(replace(record, ending=replace(record.ending, findings=defects)))
    shown = [screen.count(f"Cause {place}. ") for place in range(number)]
    assert "✕ BROKEN" in screen and "Cause (tested): Cause 0." in screen and max(shown) == 1
    hidden = number - sum(shown)
    assert f"has {hidden} more findings" in screen if number == 30 else not hidden


def test_a_link_shortens_the_paths() -> None:
    lines = final.details(build(records.stale_read()), link=Path("runs/latest"))
    assert lines[-2].endswith(" runs/latest/report.html")
    assert lines[-1].endswith("harness shrink runs/latest")


def test_trace_records_are_only_below_the_verdict_of_the_page_and_in_the_bug_report() -> None:
    record = records.stale_read()
    cause = Cause("rule", evidence=("It broke a rule.",), trace="durable from 9")
    report = build(replace(record, ending=replace(record.ending, cause=cause)))
    top, _, rest = html.render(report).partition("</header>")
    assert cause.trace in rest and cause.trace in issue.text(report)
    assert cause.trace not in top + " ".join(final.lines(report))


def test_a_log_has_all_evidence_and_one_verdict() -> None:
    text = "\n".join(final.lines(build(replace(records.stale_read(), settings=MANY_SETTINGS))))
    assert text.count("BROKEN") == 1 and "setting 19" in text


def test_a_walk_keeps_its_proof_and_its_last_step() -> None:
    screen = last_screen(walked(records.stale_read(), suffix=" More." * 30))
    assert "read → 3" in screen and "117  23.200 s" in screen


def test_without_a_report_nothing_is_left_out() -> None:
    report = build(records.foreign())
    *lines, last = final.details(report, rows=5)
    assert lines == [*final.details(report)] and last.startswith("✕ BROKEN, as shown above")

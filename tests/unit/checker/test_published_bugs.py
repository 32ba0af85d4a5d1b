"""Tests that a published bug is named only if the release, the level and the SQL fit."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.core.errors import UsageError
from harness.core.results.settings import Settings
from harness.core.run import RunRecord
from harness.core.transcripts import SentStep, Transcript
from harness.core.verdict import Verdict
from harness.optional.sql.published_bugs import UPSERT_READ
from harness.optional.sql.variety import WRITING_READS, wanted
from harness.reports import build, final
from harness.reports.exports import issue
from harness.reports.model import Report
from harness.runs.triage.steps import triage
from tests.unit.reports import transactions as made

UPSERT = "INSERT INTO t (k, v) VALUES (3, '-999') ON CONFLICT (k) DO UPDATE SET v = t.v RETURNING v"
SELECT = "SELECT v FROM t WHERE k = 3"


def run(release: str = "PostgreSQL 15.18", read: str = UPSERT) -> RunRecord:
    """A write skew. T1 reads with the given statement, and both transactions write by upserts."""
    steps = {
        index: tuple(SentStep("t", "", (text,), False, 1) for text in (first, UPSERT))
        for index, first in ((1, read), (2, SELECT))
    }
    sent = {index: Transcript("postgresql", own, 2) for index, own in steps.items()}
    record = made.run(made.WRITE_SKEW, isolation="serializable")
    return replace(
        record,
        settings=Settings({"server": release}),
        transcripts=lambda indexes: {index: sent[index] for index in indexes if index in sent},
        ending=replace(record.ending, cause=None),
    )


def report_of(record: RunRecord) -> Report:
    return build(triage(record))


def test_the_output_names_the_form_and_the_option_instead_of_a_bug_report() -> None:
    report = report_of(run())
    text = " ".join(" ".join(final.lines(report)).split())
    assert "A published bug of PostgreSQL" in text and "read by INSERT … ON CONFLICT" in text
    assert report.next_step and "--sql-variety no-writing-reads" in report.next_step.text
    assert not issue.text(report)


@pytest.mark.parametrize(
    "release", ["PostgreSQL 15.20", "PostgreSQL 17.12", "PostgreSQL 19.0", "CockroachDB 15.1", ""]
)
def test_another_release_has_a_new_bug(release: str) -> None:
    report = report_of(run(release))
    assert report.published is None and issue.text(report)


def test_a_write_by_an_upsert_is_not_enough() -> None:
    assert report_of(run(read=SELECT)).published is None


def test_the_bug_hides_no_other_anomaly() -> None:
    record = run()
    result = record.results[0]
    assert result.strength is not None
    levels = {**result.strength.levels, "snapshot-isolation": Verdict.INVALID}
    for other in (
        replace(result, strength=replace(result.strength, levels=levels)),
        replace(result, anomalies=(*result.anomalies, made.PHANTOM)),
    ):
        assert report_of(replace(record, results=(other,))).published is None


@pytest.mark.parametrize(
    "names", [("all",), ("all-locks",), (WRITING_READS,), ("merge", WRITING_READS), ("no-merge",)]
)
def test_the_advice_leaves_out_only_this_form(names: tuple[str, ...]) -> None:
    def forms(given: tuple[str, ...]) -> frozenset[str]:
        return wanted(given, "list-append", "serializable")

    assert WRITING_READS in forms(names)
    assert forms(UPSERT_READ.left_out_of(names)) == forms(names) - {WRITING_READS}


def test_only_a_known_form_can_be_left_out() -> None:
    with pytest.raises(UsageError, match="no-marge"):
        wanted(("no-marge",), "list-append", "serializable")

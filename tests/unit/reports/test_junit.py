"""Tests JUnit XML. It must be well-formed, and have a failure if the exit code is not 0."""

from __future__ import annotations

import xml.etree.ElementTree as ET
from dataclasses import replace
from itertools import count
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.checker.checks.registry import CHECKERS
from harness.core.protocols import Evidence, Limits
from harness.core.run import Ending
from harness.core.verdict import ExitCode, Verdict
from harness.reports.exports import junit
from harness.reports.model import build
from harness.runs.judge.run_checks import run_checks
from tests.unit.reports import golden, records

ENDINGS = {
    "stale_read": (records.stale_read, {"failure": 1, "error": 0, "skipped": 0}),
    "valid": (records.valid, {"failure": 0, "error": 0, "skipped": 0}),
    "unknown": (records.unknown, {"failure": 0, "error": 1, "skipped": 0}),
    "inadequate": (records.inadequate, {"failure": 0, "error": 1, "skipped": 4}),
    "two_leaders": (records.two_leaders, {"failure": 1, "error": 0, "skipped": 0}),
    "environment": (records.environment, {"failure": 0, "error": 1, "skipped": 1}),
    "foreign": (records.foreign, {"failure": 1, "error": 0, "skipped": 0}),
    "hostile": (records.hostile, {"failure": 1, "error": 0, "skipped": 0}),
}


def suite_of(text: str) -> ET.Element:
    root = ET.fromstring(text)
    (suite,) = root
    return suite


@pytest.mark.parametrize("name", ENDINGS)
def test_counts(name: str) -> None:
    made, counts = ENDINGS[name]
    suite = suite_of(junit.render(build(made())))
    cases = suite.findall("testcase")
    assert suite.get("tests") == str(len(cases))
    for tag, attribute in (("failure", "failures"), ("error", "errors"), ("skipped", "skipped")):
        assert sum(case.find(tag) is not None for case in cases) == counts[tag]
        assert suite.get(attribute) == str(counts[tag])


def test_an_inconclusive_run_has_no_passed_test_case() -> None:
    cases = suite_of(junit.render(build(records.inadequate()))).findall("testcase")
    assert {case[0].tag if len(case) else "passed" for case in cases} == {"skipped", "error"}


def test_each_test_case_has_its_time(monkeypatch: pytest.MonkeyPatch) -> None:
    record = records.valid()
    with monkeypatch.context() as patch:
        patch.setattr(
            "harness.runs.judge.run_checks.time", Mock(perf_counter=count(0, 0.25).__next__)
        )
        results = run_checks([CHECKERS["answered-alone"]], Evidence(record.history), Limits())
    suite = suite_of(junit.render(build(replace(record, results=results))))
    times = {case.get("name"): case.get("time") for case in suite.findall("testcase")}
    assert times == {"answered-alone": "0.250", "adequacy": f"{record.duration_ns / 1e9:.3f}"}
    assert float(suite.get("time", "")) == record.duration_ns / 1e9 + 0.25


def test_known_text() -> None:
    golden.check("stale-read.junit.xml", junit.render(build(records.stale_read())))


def test_names_do_not_carry_the_seed() -> None:
    suite = suite_of(junit.render(build(records.stale_read())))
    names = [(case.get("classname"), case.get("name")) for case in suite.findall("testcase")]
    assert names[0] == ("harness.raft.register", "linearizable")
    assert not any("7312946" in f"{first}{second}" for first, second in names)
    assert "seed 7312946" in (suite.findtext("system-out") or "")


def test_the_body_repeats_the_message_in_short_lines() -> None:
    suite = suite_of(junit.render(build(records.stale_read())))
    failure = suite.find("testcase/failure")
    assert failure is not None
    assert failure.get("type") == "violation"
    assert failure.get("message") == records.STALE.sentence
    body = failure.text or ""
    assert records.STALE.sentence in " ".join(body.split())
    assert "①├ write 3 ┤" in body
    assert "Reproduce this run     harness run" in body
    picture = body.split("  Reproduce this run ")[0]
    assert all(len(line) <= 80 for line in picture.splitlines())


@pytest.mark.parametrize("code", [code for code in ExitCode if code is not ExitCode.VALID])
def test_a_test_case_fails_if_the_exit_code_is_not_zero(code: ExitCode) -> None:
    """This holds even if every check passed."""
    record = replace(records.valid(), ending=Ending("interrupted", code, "Stopped after 12 s."))
    suite = suite_of(junit.render(build(record)))
    assert int(suite.get("errors") or 0) + int(suite.get("failures") or 0) == 1
    none = replace(record, results=())
    assert suite_of(junit.render(build(none))).get("errors") == "1"


def test_a_violation_without_details_is_a_failure() -> None:
    record = records.valid()
    bare = replace(record.results[0], verdict=Verdict.INVALID, anomalies=())
    record = replace(
        record,
        results=(bare,),
        ending=Ending("invalid", ExitCode.VIOLATION, bare.reason),
    )
    failure = suite_of(junit.render(build(record))).find("testcase/failure")
    assert failure is not None
    assert failure.get("message") == bare.reason


@given(st.text(st.characters(codec=None), max_size=40))
def test_any_text_is_well_formed(text: str) -> None:
    record = records.foreign()
    anomaly = replace(records.STALE, sentence=text, steps=(text,) * 3, kind=text)
    results = (replace(record.results[0], checker=text, reason=text, anomalies=(anomaly,)),)
    made = junit.render(build(replace(record, results=results, started_utc=text)))
    made.encode("utf-8")
    assert suite_of(made).get("failures") == "1"

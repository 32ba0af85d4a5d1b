"""Tests that each finding of a run has its own page, bug report and JSON."""

from __future__ import annotations

import json
import re
from contextlib import closing
from dataclasses import replace
from html import unescape
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness import reports
from harness.core import findings
from harness.core.results.findings import Finding
from harness.core.results.reduction import Reduction
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import Anomaly, CheckResult, ExitCode, Verdict
from harness.debug.repeats import note_suite, note_unreduced
from harness.privacy.private_files import raw_files
from harness.reports.exports import suite_files, suites
from harness.reports.exports.brief import Brief
from harness.reports.pages import index
from harness.reports.terminal.suite_screen import Summary
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.runs.triage.steps import store_findings, triage
from harness.series.job import summary_of
from harness.series.suite_log import SuiteLog
from harness.store import load_run
from harness.store.results import Results, pack, unpack
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import Combination, RunSummary
from harness.suite_results.figures import Outage, RunFigures
from harness.suite_results.new_entries import entries_for

STEPS = "n2 does not start again.", "its log ends with “the id is empty”"
DEAD = Anomaly(findings.DOES_NOT_START_AGAIN, STEPS[0], steps=STEPS, nodes=("n2",))
OLD, NO_START = "returned old data", "does not start again"


@pytest.fixture(scope="module")
def packed(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    """A run with stale reads, in which a server then does not start."""
    options = {"runtime": "sim", "nodes": 3, "seed": 2, "time_limit": 8}
    options |= {"nemesis": "partition:leader", "bug": "local-read-leader"}
    record = run_quietly(prepare(spec_from(options)), tmp_path_factory.mktemp("runs"))
    dead = replace(DEAD, at_ns=record.duration_ns + SECOND, detail="the id is empty")
    others = (result for result in record.results if result.checker != "liveness")
    results = *others, CheckResult("liveness", Verdict.INVALID, "", (dead,))
    ending = replace(record.ending, cause=None, findings=())
    store_findings(triage(replace(record, results=results, ending=ending)))
    return pack(record.folder)


@pytest.fixture
def run(packed: bytes, tmp_path: Path) -> RunRecord:
    unpack(packed, folder := tmp_path / "runs" / "register" / "1")
    reports.write(record := load_run(folder), folder)
    return record


def second(run: RunRecord) -> Finding:
    (defect,) = run.ending.beside
    return defect


def top_of(page: Path) -> str:
    """The headline, the cause and the next step."""
    return unescape(page.read_text().partition("<h1>")[2].partition("</section>")[0])


def test_each_finding_has_a_page_and_a_bug_report(run: RunRecord) -> None:
    first, other = json.loads(reports.json_line(run))["findings"]
    for data, own, foreign in ((first, OLD, NO_START), (other, NO_START, OLD)):
        for text in (top_of(Path(data["report"])), Path(data["issue"]).read_text(), str(data)):
            assert own in text and foreign not in text
        assert f"harness accept {data['id']}" in Path(data["report"]).read_text()
    assert f'href="report-{other["id"]}.html"' in Path(first["report"]).read_text()
    assert 'href="report.html"' in Path(other["report"]).read_text()
    assert "--check liveness" in top_of(Path(other["report"]))
    assert not [path for path in raw_files(run.folder) if path.suffix in (".html", ".md")]


def test_an_accepted_finding_keeps_its_page_when_it_loses_the_headline(run: RunRecord) -> None:
    own = run.ending.own
    assert own and run.ending.cause
    accepted = Accepted(tuple(entries_for("raft", own, [own], "known")))
    reports.write(store_findings(triage(run, accepted)), run.folder)
    assert NO_START in top_of(run.folder / "report.html")
    assert [*run.folder.glob("report-*")] == [run.folder / f"report-{own.id}.html"]
    top = top_of(run.folder / f"report-{own.id}.html")
    assert OLD in top and all(words in top for words in run.ending.cause.evidence)


def test_a_reduction_shows_only_on_the_page_of_its_finding(run: RunRecord) -> None:
    note_unreduced(run.about_check("liveness"), Reduction("No trial has failed."))
    reports.write(load_run(run.folder), run.folder)
    assert "No trial" in top_of(run.folder / f"report-{second(run).id}.html")
    assert "No trial" not in top_of(run.folder / "report.html")


def test_the_pages_hide_a_secret_in_the_evidence_of_a_further_finding(run: RunRecord) -> None:
    reports.write(replace(run, secrets=("the id is empty",)), run.folder)
    page = (run.folder / f"report-{second(run).id}.html").read_text()
    assert NO_START in page and "the id is empty" not in page


def test_a_suite_begins_with_its_findings_and_links_to_their_pages(
    run: RunRecord, packed: bytes, tmp_path: Path
) -> None:
    assert run.plan and run.ending.own
    out, made = tmp_path / "suite", Combination(run.plan.spec)
    summary = replace(summary_of(run, made.spec, 1), packed=packed, judged=run.ending)
    with closing(Results(out, make=True)) as results:
        number = results.begin([made], made.spec.seed, 1)
        SuiteLog(results, number, out, 1, Mock()).add(summary, made)
        suite = results.suite(number)
    note_suite(suite, out)
    lines = [
        f"raft: returned old data [{run.ending.own.id}], in 1 run",
        f"raft: a server does not start again [{second(run).id}], in 1 run",
    ]
    numbered = [f"{place}. {line}" for place, line in enumerate(lines, 1)]
    brief = Brief(suite, out, ExitCode.VIOLATION)
    screen = Summary(brief, width=40).lines()
    assert [line.strip() for line in screen[1:5]] == ["Findings:", *numbered, "“the id is empty”"]
    markdown = suite_files.to_markdown(brief).replace("\\", "")
    assert re.findall(r"(?m)^\d\. .*|^ +> .*", markdown) == [*numbered, "    > the id is empty"]
    page = index.render(index.Index([], brief), out)
    assert page.count("<blockquote>the id is empty</blockquote>") == 2
    assert not re.search("<h[13]>.*the id is empty", page)
    assert re.findall(r"<li><a[^>]*>(.*?)</a>", page.partition("</section>")[0]) == lines
    links = re.findall(r'class="open" href="(.*?)"', page)
    failures = json.loads(json.dumps(suites.to_data(suite, 1, out)))["failures"]
    for link, failure, words in zip(links, failures, (OLD, NO_START), strict=True):
        assert link == failure["first"]["report"] and words in top_of(out / link)
        assert words in (out / failure["first"]["issue"]).read_text().splitlines()[0]
        assert words in failure["first"]["sentence"]
    assert [failure["kind"].partition(":")[0] for failure in failures] == [
        "linearizable",
        "liveness",
    ]


@pytest.mark.parametrize(("keep", "seeds"), [(1, [1, 2]), (0, [])])
def test_a_passed_run_is_kept_while_it_has_a_worst_outage(
    run: RunRecord, packed: bytes, tmp_path: Path, keep: int, seeds: list[int]
) -> None:
    assert run.plan
    out, made = tmp_path / "suite", Combination(replace(run.plan.spec, seed=0))
    with closing(Results(out, make=True)) as results:
        number = results.begin([made], 0, 4)
        log = SuiteLog(results, number, out, keep, Mock())
        for seed, (fault, length_ns) in enumerate(
            [("kill", 2), ("pause", 1), ("kill", 5), ("kill", 3)]
        ):
            figures = RunFigures(outages=(Outage(fault, "write", length_ns),))
            spec = replace(made.spec, seed=seed)
            log.add(
                RunSummary(spec, "valid", ExitCode.VALID, "", packed=packed, figures=figures), made
            )
        worst = [row.run for row in results.suite(number).outages if row.run and row.run.folder]
    assert sorted(one.seed for one in worst) == seeds
    assert {*out.glob("*/*/report.html")} == {out / one.folder / "report.html" for one in worst}

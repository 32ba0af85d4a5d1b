"""The run as JUnit XML: a test suite with a test case for each check.

If the run did not pass, at least one test case fails. If the run tested too little, no check counts
as passed. A check with only accepted findings is skipped, as an expected failure of pytest is.

The settings are properties of the test suite. The test case ``adequacy`` has the time of the run.
"""

from __future__ import annotations

import textwrap
import xml.etree.ElementTree as ET

from harness.core.results.outcome import ACCEPTED, RunOutcome
from harness.core.verdict import IDLE, CheckResult, Verdict
from harness.reports import findings
from harness.reports.final import lines
from harness.reports.isolation import LEVEL_WORDS
from harness.reports.model import Report, run_name
from harness.reports.textline import WIDTH
from harness.reports.words import clean, main_sentence, shorten, version_words

CONCLUSIVE = (RunOutcome.PASSED, RunOutcome.BROKEN, RunOutcome.UNDECIDED)
"""The outcomes of runs in which a check without a violation counts as passed."""


def render(report: Report) -> str:
    """The text of the XML file.

    The names of the test suite and its test cases do not depend on the seed, so a CI system can
    compare runs.
    """
    record = report.record
    plan = record.plan
    outcome = RunOutcome.of(record.ending.command_exit_code)
    why = findings.obstacle(record.ending) or record.ending.sentence
    target = clean(plan.spec.target) if plan else "history"
    workload = clean(plan.spec.workload_name) if plan else "file"
    classname = f"harness.{target}.{workload}".replace(" ", "_")
    suite = ET.Element("testsuite", name=classname, timestamp=clean(record.started_utc)[:19])
    if report.settings:
        properties = ET.SubElement(suite, "properties")
        for name, value in report.settings:
            ET.SubElement(properties, "property", name=name, value=value)
    for result in record.results:
        case = add_case(suite, classname, result.checker, _seconds(result))
        if result.verdict is Verdict.INVALID and record.ending.is_accepted:
            words = " ".join(map(findings.accepted_words, record.ending.findings))
            _problem(case, "skipped", ACCEPTED, words, report)
        elif result.verdict is Verdict.UNKNOWN and outcome is RunOutcome.PASSED:
            ET.SubElement(case, "skipped", message=clean(result.reason))
        elif result.verdict is Verdict.INVALID:
            first = result is report.failed_check
            sentence = report.headline if first else main_sentence(result)
            _problem(case, "failure", "violation", sentence, report)
        elif result.verdict is Verdict.UNKNOWN:
            _problem(case, "error", result.verdict.value, result.reason, report)
        elif outcome not in CONCLUSIVE:
            ET.SubElement(case, "skipped", message=clean(why))
        elif result.word == IDLE:
            ET.SubElement(case, "skipped", message=clean(result.reason))
    if not record.results:
        case = add_case(suite, classname, "checks", 0.0)
        ET.SubElement(case, "skipped", message=clean("not run: " + record.ending.sentence))
    # The time of the run itself belongs to exactly one test case.
    run_s = record.duration_ns / 1e9
    reasons = record.ending.adequacy.reasons
    if plan is not None and record.results:
        case = add_case(suite, classname, "adequacy", run_s)
        run_s = 0.0
        if reasons and outcome is not RunOutcome.PASSED:
            _problem(case, "error", RunOutcome.INCONCLUSIVE.word, "; ".join(reasons), report)
    failed = any(case.find(tag) is not None for case in suite for tag in ("failure", "error"))
    if outcome is not RunOutcome.PASSED and not failed:
        case = add_case(suite, classname, "run", run_s)
        _problem(case, "error", outcome.word, why, report)
    return _document(suite, report)


def _document(suite: ET.Element, report: Report) -> str:
    record = report.record
    out = ET.SubElement(suite, "system-out")
    known = [*map(clean, version_words(record.plan))] if record.plan else []
    if report.isolation is not None:
        known.append(report.isolation.line)
        known += [
            f"{clean(name)}: {LEVEL_WORDS[it]}" for name, it in report.isolation.levels.items()
        ]
    out.text = "\n".join([run_name(record), report.counts.words(), *known, ""])
    out.text += "".join(f"{clean(words)}\n" for words in (*record.not_shown, *report.absent))
    return document(suite, record.duration_ns / 1e9 + sum(map(_seconds, record.results)))


def document(suite: ET.Element, seconds: float) -> str:
    """The XML file for a test suite that took ``seconds``.

    The attributes of the suite include the numbers of tests, failures, errors and skipped tests.
    """
    cases = suite.findall("testcase")
    for tag, name in (("failure", "failures"), ("error", "errors"), ("skipped", "skipped")):
        suite.set(name, str(sum(case.find(tag) is not None for case in cases)))
    suite.set("tests", str(len(cases)))
    suite.set("time", f"{seconds:.3f}")
    root = ET.Element("testsuites")
    root.append(suite)
    ET.indent(root)
    return '<?xml version="1.0" encoding="utf-8"?>\n' + ET.tostring(root, encoding="unicode") + "\n"


def add_case(suite: ET.Element, classname: str, name: str, seconds: float) -> ET.Element:
    """Adds a test case that took ``seconds`` to a test suite."""
    return ET.SubElement(
        suite, "testcase", classname=classname, name=clean(name), time=f"{seconds:.3f}"
    )


def _problem(case: ET.Element, tag: str, kind: str, sentence: str, report: Report) -> None:
    """Adds a failure or an error to a test case.

    The body repeats the sentence, because not every CI system shows the message.
    """
    problem = ET.SubElement(case, tag, type=kind, message=clean(sentence))
    again = [] if shorten(sentence) == report.headline else textwrap.wrap(clean(sentence), WIDTH)
    problem.text = "\n".join([*again, *lines(report), ""])
    if report.proof is not None and report.isolation is not None:
        own = case.get("name") == report.isolation.result.checker
        problem.text += f"\n{report.proof.script()}" if own else ""


def _seconds(result: CheckResult) -> float:
    spent = result.figures.get("check_ms")
    return spent / 1000 if isinstance(spent, int | float) else 0.0

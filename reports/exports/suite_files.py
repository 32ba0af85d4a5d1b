"""The summary of a suite for CI: as Markdown for a job's page, and as JUnit XML."""

from __future__ import annotations

import textwrap
import xml.etree.ElementTree as ET
from collections.abc import Collection, Iterator
from datetime import datetime
from pathlib import Path

from harness.core.results.outcome import ACCEPTED, RunOutcome
from harness.reports import findings, reduction
from harness.reports.exports import checklist, suites
from harness.reports.exports.annotations import fenced, inline
from harness.reports.exports.brief import ANSWER, Brief
from harness.reports.exports.junit import add_case, document
from harness.reports.model import ISSUE_FILE
from harness.reports.words import clean, count, named, outcome
from harness.suite_results.accepted import FILE
from harness.suite_results.campaign import Suite, SuiteFailure


def _head(brief: Brief) -> Iterator[str]:
    """The first screen of the page, as Markdown."""
    yield from (f"### {brief.outcome.mark} {brief.outcome.title}", "")
    for sentence in brief.sentences:
        yield from (inline(sentence), "")
    for number, failure in enumerate(brief.listed, 1):
        yield f"{number}. {inline(suites.one_line(failure))}"
        if quotation := suites.quotation(failure):
            yield f"    > {inline(quotation)}"
        elif seen := brief.seen(failure):
            yield f"    - {inline(seen)}"
    if brief.listed:
        yield ""
    if brief.answers:
        lines = (f"{line}  # {answer}" for answer, line in brief.answers)
        yield from (inline(ANSWER), "", fenced("\n".join(lines)), "")


def _plain_head(brief: Brief) -> Iterator[str]:
    """The same as plain text."""
    yield brief.outcome.title
    yield from map(clean, brief.sentences)
    for number, failure in enumerate(brief.listed, 1):
        yield f"{number}. {suites.one_line(failure)}"
        if quotation := suites.quotation(failure):
            yield f"   “{quotation}”"
        elif seen := brief.seen(failure):
            yield f"   {seen}"
    if brief.answers:
        yield ANSWER
        yield from (f"  {answer}: {line}" for answer, line in brief.answers)


def to_markdown(brief: Brief) -> str:
    """The verdict, the failures and a table of the combinations, for the summary of a CI job."""
    suite = brief.suite
    out = brief.out
    rows: list[str] = []
    for failure in filter(suites.is_failure, suite.failures):
        rows += _list_item(failure, out)
    rows += [f"- {inline(words)}" for words in suites.notices(suite)]
    rows += [f"- Covered {name}: {inline(text)}" for name, text in suites.coverage(suite).items()]
    if suite.covered:
        rows += [f"- Not tested: {inline(it)}" for it in suite.covered.hints]
    rows += [f"- {inline(words)}" for words in suites.checklist_remarks(suite)]
    if rows:
        rows.append("")
    if reached := suites.checklist_lines(suite):
        rows += ["| | checklist | count |", "|---|---|--:|"]
        rows += [f"| {one.mark} | {inline(one.words)} | {count(one.count)} |" for one in reached]
        rows.append("")
    rows += ["| system | workload | faults | | runs |", "|---|---|---|---|---|"]
    for made in suite.combinations:
        spec = named(made.spec)
        cells = (
            spec.target,
            spec.workload,
            ",".join(spec.nemeses + spec.lasting) or "none",
            made.options,
        )
        rows.append(f"| {' | '.join(map(inline, cells))} | {suites.words_of(made)} |")
    for failure in filter(suites.entries, suite.failures):
        name = inline(suites.title(failure))
        rows += ["", f"To accept “{name}”, add this to `{FILE}`, with your reason:"]
        rows += ["", fenced(suites.entries(failure).rstrip("\n"))]
    return "\n".join([*_head(brief), *rows, "", ""])


def _list_item(failure: SuiteFailure, out: Path) -> list[str]:
    """The lines of Markdown for a failure: its status, and below it the evidence and the cause."""
    parts = (
        f"{failure.system}: {suites.title(failure)}",
        suites.status(failure),
        suites.change(failure),
        suites.bisect_command(failure, out),
        suites.outside(failure),
    )
    rows = [f"- {inline('; '.join(filter(None, parts)))}"]
    rows += [f"  - {inline(words)}" for words in failure.first.evidence]
    if lines := reduction.with_cause(failure.reduction):
        rows += ["", textwrap.indent(fenced("\n".join(lines)), "  "), ""]
    if not suites.small_run(failure) and (cause := suites.cause(failure)):
        rows.append(f"  - {inline(cause)}")
    return rows


def to_junit(brief: Brief, failing: Collection[str]) -> str:
    """The test cases of all combinations. Names do not depend on seeds, so CI can compare suites.

    One test case has the runs of a combination that passed or found a violation. It fails if there
    are none. The runs with each other outcome are another test case, which is skipped unless the
    outcome is in ``failing``. A test case with only accepted findings is skipped.
    """
    suite = brief.suite
    out = brief.out
    root = ET.Element("testsuite", name="harness.suite", timestamp=clean(suite.began)[:19])
    passed = RunOutcome.PASSED.word
    broken = RunOutcome.BROKEN.word
    for place, combination in enumerate(suite.combinations):
        classname = clean(f"harness.{combination.spec.target}")
        seconds = sum(combination.seconds.get(word, 0.0) for word in (passed, broken, ACCEPTED))
        cases = {broken: add_case(root, classname, str(combination), seconds)}
        for word in sorted(combination.words.keys() - {passed, broken, ACCEPTED}):
            name = f"{combination} ({outcome(word)} runs)"
            cases[word] = add_case(root, classname, name, combination.seconds[word])
        for failure in (one for one in suite.failures if place in one.seen):
            tag = "error" if failure.word in failing else "skipped"
            problem = ET.SubElement(
                cases[failure.word],
                "failure" if failure.word == broken else tag,
                type=suites.title(failure),
                message=clean(failure.first.sentence),
            )
            problem.text = "\n".join([suites.status(failure), *_details(failure, suite, out), ""])
        if not combination.tested:
            why = "no conclusive run" if combination.done else "there was no time for a run"
            tag = "skipped" if suite.covered else "error"
            ET.SubElement(cases[broken], tag, type=RunOutcome.INCONCLUSIVE.word, message=why)
        accepted = [
            findings.accepted_words(one.finding) for one in suite.accepted if place in one.seen
        ]
        has_problem = len(cases[broken]) > 0
        if accepted and not has_problem:
            ET.SubElement(cases[broken], "skipped", type=ACCEPTED, message=" ".join(accepted))
        ET.SubElement(cases[broken], "system-out").text = suites.words_of(combination)
    if suite.covered:
        whole = add_case(root, "harness.suite", "most runs have a verdict", 0.0)
        if not (suite.is_conclusive or suites.has_violation(suite)):
            why = suites.why_inconclusive(suite)
            ET.SubElement(whole, "error", type=RunOutcome.INCONCLUSIVE.word, message=why)
    # Otherwise the reached rows, and so the names of the test cases, would depend on the seed.
    lines = checklist.lines(suite) if suite.checklist.allowed else ()
    for line in lines:
        case = add_case(root, "harness.checklist", line.id, 0.0)
        if not line.count:
            is_reason = line.is_lacking and suite.conclusive and not suites.has_violation(suite)
            tag = "error" if is_reason else "skipped"
            ET.SubElement(case, tag, type=RunOutcome.INCONCLUSIVE.word, message="not reached")
        ET.SubElement(case, "system-out").text = f"{line.words}: {count(line.count)}"
    remarks = *_plain_head(brief), *suites.absent(suite), *suites.checklist_remarks(suite)
    ET.SubElement(root, "system-out").text = "\n".join([*remarks, ""])
    return document(root, _seconds(suite))


def _seconds(suite: Suite) -> float:
    began, ended = (datetime.fromisoformat(it) for it in (suite.began, suite.ended or suite.began))
    return (ended - began).total_seconds()


def _details(failure: SuiteFailure, suite: Suite, out: Path) -> Iterator[str]:
    """The body of a failure in JUnit: its evidence, and then labelled facts and commands."""
    texts = [suites.headline(failure), *failure.first.evidence]
    texts += [*suites.steps(failure), suites.cause(failure), *suites.evidence(failure)]
    yield from (f"  {text}" for text in texts if text)
    rows = [*suites.facts(failure, suite), ("bisect", suites.bisect_command(failure, out))]
    rows += [("scope", suites.outside(failure)), ("accept", suites.accept_command(failure, out))]
    rows.append(("fixed?", suites.confirm_command(failure, out)))
    for name, example in suites.examples(failure):
        rows += [
            (name, suites.command_for(failure, example, out)),
            ("report", suites.report_of(example, out)),
        ]
    rows.append(("to file", suites.report_of(failure.first, out, ISSUE_FILE)))
    yield from (f"  {name:<8} {text}" for name, text in rows if text)

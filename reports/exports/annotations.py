"""Output for GitHub: annotations in the log, and the summary of the step."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from itertools import accumulate
from pathlib import Path
from typing import TextIO

from harness.core.results.outcome import RunOutcome
from harness.core.run import RunRecord
from harness.core.verdict import severity
from harness.reports import findings, reduction
from harness.reports.final import lines
from harness.reports.model import Report, build, run_name
from harness.reports.words import clean, shorten

PER_KIND = 10
"""GitHub shows at most this many errors, and as many warnings, for each step."""

MESSAGE_LIMIT = 4096
"""GitHub's runner cuts the message of an annotation after this many characters."""
LONGEST_CAUSE = 600
LONGEST_COMMAND = 1500
CUT = "[The report has the rest.]"

SUMMARY_LIMIT = 1 << 20
"""The maximum size of a summary in bytes. GitHub drops a larger one completely."""

MARKDOWN = frozenset("\\`*_{}[]<>()#+!|~&@$:")
"""Characters with a special meaning in GitHub's Markdown."""


def emit(
    records: Sequence[RunRecord],
    stream: TextIO,
    env: Mapping[str, str],
    head: str = "",
    notices: Sequence[str] = (),
) -> None:
    """Writes annotations to ``stream``, and the summary to the file that GitHub names in ``env``.

    Does nothing outside a GitHub job. ``head`` is Markdown for the start of the summary. If the
    summary cannot be written, a message goes to ``stream``, and the job does not fail.
    """
    if env.get("GITHUB_ACTIONS") != "true" and not env.get("GITHUB_STEP_SUMMARY"):
        return
    reports = [build(record) for record in records]
    if env.get("GITHUB_ACTIONS") == "true":
        for line in commands(reports, notices):
            stream.write(line + "\n")
        stream.flush()
    path = env.get("GITHUB_STEP_SUMMARY")
    if path:
        try:
            with Path(path).open("a", encoding="utf-8", newline="\n") as file:
                file.write(head + (summary(reports) if reports else ""))
        except OSError as error:
            stream.write(f"Cannot write the summary to {clean(path)}: {error.strerror}\n")


def commands(reports: Sequence[Report], notices: Sequence[str] = ()) -> tuple[str, ...]:
    """Workflow commands that show an annotation for each run that did not pass.

    The most severe outcome comes first. Inconclusive runs are warnings, all others are errors.
    GitHub shows only the first ten errors and the first ten warnings. If there are more, the
    tenth one says how many are not shown. Accepted findings are notices.
    """
    warned = (RunOutcome.INCONCLUSIVE,)
    ordered = sorted(reports, key=_worst_first)
    errors = [it for it in ordered if _outcome(it) not in (RunOutcome.PASSED, *warned)]
    warnings = [it for it in ordered if _outcome(it) in warned]
    all_findings = (finding for report in ordered for finding in report.record.ending.findings)
    accepted = {one.id: findings.accepted_words(one) for one in all_findings if one.accepted}
    absent = (words for report in ordered for words in report.absent)
    notices = [*dict.fromkeys((*notices, *accepted.values(), *absent))]
    return (*_lines("error", errors), *_lines("warning", warnings), *map(_notice, notices))


def _notice(words: str) -> str:
    return f"::notice title=Accepted finding::{_message(words)}"


def _outcome(report: Report) -> RunOutcome:
    return RunOutcome.of(report.record.ending.command_exit_code)


def _lines(level: str, reports: Sequence[Report]) -> list[str]:
    """A workflow command of this ``level`` for each of the first :data:`PER_KIND` reports.

    A long message loses its last facts, but keeps its end: the cause and the first command.
    """
    found = []
    for number, report in enumerate(reports[:PER_KIND], 1):
        more = len(reports) - PER_KIND
        small = report.reduction if report.has_small_run else None
        causes = [*filter(None, [reduction.cause_line(small)])] if small else []
        causes += [f"{report.cause_label}: {words}" for words in report.causes[:1]]
        end = [shorten(words, LONGEST_CAUSE) for words in causes]
        end += [shorten(f"{one.label}: {one.text}", LONGEST_COMMAND) for one in report.commands[:1]]
        if number == PER_KIND and more > 0:
            end.append(f"and {more} more")
        facts = [report.headline, *filter(None, [*report.evidence, report.level_line])]
        if report.proof is not None:
            facts += report.proof.lines
        if any(finding.accepted or finding.outside for finding in report.record.ending.findings):
            facts += filter(None, [findings.status(report.finding) if report.finding else ""])
            facts += report.further
            facts += filter(None, [findings.obstacle(report.record.ending)])
        facts += (line for line in reduction.with_cause(report.reduction) if line not in causes)
        title = f"{_short(report)}: {report.style[1]}"
        words = _message("\n".join(_fitted(facts, end)))
        found.append(f"::{level} title={_property(title)}::{words}")
    return found


def _fitted(facts: Sequence[str], end: Sequence[str]) -> list[str]:
    """As many of the first facts as fit into a message that has all lines of its end."""
    lines = [clean(line) for line in facts]
    if sum(map(_size, (*lines, *end))) <= MESSAGE_LIMIT:
        return [*lines, *end]
    room = MESSAGE_LIMIT - sum(map(_size, (CUT, *end)))
    count = bisect_right([*accumulate(map(_size, lines))], room)
    return [*lines[:count], CUT, *end]


def _size(line: str) -> int:
    """The length of a line with its end, as the runner counts it: in units of UTF-16."""
    return len(line.encode("utf-16-le", "replace")) // 2 + 1


def summary(reports: Sequence[Report]) -> str:
    """A table of the runs as Markdown, and then the last part of each run's output.

    The text is shorter than GitHub's limit, so the output of the least severe runs may be missing.
    """
    table = ["| run | verdict | operations | faults that took effect |", "|---|---|---|---|"]
    for report in reports:
        faults = report.record.ordinary_faults
        proven = sum(fault.had_any_effect for fault in faults)
        table.append(
            f"| {inline(_short(report))} | {report.style[0]} {report.style[1]} "
            f"| {report.counts.total:,} | {proven} of {len(faults)} |"
        )
    text = "\n".join([*table, ""])
    for part in map(_section, sorted(reports, key=_worst_first)):
        if len((text + part).encode()) > SUMMARY_LIMIT - 200:
            return text + "\nThe summary has reached its maximum size. The reports have the rest.\n"
        text += part
    return text


def _section(report: Report) -> str:
    """A heading and a code block."""
    record = report.record
    body = "\n".join(shorten(line, 2000) for line in lines(report))
    return f"\n### {inline(run_name(record))}\n\n{fenced(body)}\n"


def fenced(text: str) -> str:
    """A code block. The fence has more backticks than any line, so none closes it."""
    ticks = "```"
    while ticks in text:
        ticks += "`"
    return f"{ticks}\n{text}\n{ticks}"


def inline(text: str) -> str:
    """The text with its special characters escaped for Markdown."""
    return "".join(f"\\{letter}" if letter in MARKDOWN else letter for letter in clean(text))


def _short(report: Report) -> str:
    plan = report.record.plan
    if plan is None:
        return run_name(report.record)
    return clean(
        f"{plan.spec.target} {plan.spec.workload} {','.join(plan.spec.asked_nemeses) or 'none'}"
    )


def _worst_first(report: Report) -> int:
    return -severity(report.record.ending.command_exit_code)


def _message(text: str) -> str:
    """Escapes the text of a workflow command: ``%``, CR and LF."""
    kept = "\n".join(clean(line) for line in text.split("\n"))
    return kept.replace("%", "%25").replace("\r", "%0D").replace("\n", "%0A")


def _property(text: str) -> str:
    """Escapes a property of a workflow command: ``%``, CR, LF, ``:`` and ``,``."""
    return _message(text).replace(":", "%3A").replace(",", "%2C")

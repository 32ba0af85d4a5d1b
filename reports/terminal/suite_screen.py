"""The summary of a suite on the console. Its end fits on one screen, and the page has the rest."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum

from harness.reports import findings, reduction
from harness.reports.exports import suites
from harness.reports.exports.brief import ANSWER, Brief
from harness.reports.screen import HEIGHT, height, title_line, wrapped
from harness.reports.textline import WIDTH
from harness.reports.words import (
    clean,
    columns,
    count,
    counted,
    joined,
    outcome_style,
    path_words,
)
from harness.suite_results.campaign import Combination, Suite, SuiteFailure

MOST_ROWS = 32
SMALL_RUN_ROWS = 24
"""The steps of a finding are worth more than a summary that fits on one screen."""
MOST_STEPS = 12
"""More steps would take the room of the violation and its cause."""
LISTED = 5
"""The maximum number of combinations that each list of gaps has."""


class Detail(IntEnum):
    """How much is shown of each failure. A screen gets the highest level that fits."""

    TITLE, CAUSE, REPORT, ALL = range(4)


@dataclass(frozen=True, slots=True)
class Summary:
    """The summary of a suite. With ``width``, sentences are wrapped, but no commands or paths."""

    brief: Brief
    width: int = 0

    @property
    def suite(self) -> Suite:
        return self.brief.suite

    def lines(self) -> list[str]:
        """A line for each finding, what was tested, each failure, and the verdict."""
        end = ["", *self._verdict()]
        before = *self._overview(), *self._gaps(), *self._coverage(), *self._checklist()
        if self._violations:  # Accepted findings must not take their room.
            return [*before, *self._accepted(), *self._failures(HEIGHT - _rows(end)), *end]
        return [*before, *self._failures(HEIGHT - _rows(end)), *self._accepted(), *end]

    def _overview(self) -> Iterator[str]:
        """Lists the findings. Only quotations are wrapped, so that each title has one line."""
        if not self._violations:
            return
        yield from ("", "Findings:")
        for number, failure in enumerate(self.brief.listed, 1):
            yield f"  {number}. {suites.one_line(failure)}"
            if quotation := suites.quotation(failure):
                yield from self._wrapped(f"     “{quotation}”", 6)

    def _accepted(self) -> Iterator[str]:
        yield from [""] if self.suite.accepted or self.suite.absent else []
        for one in self.suite.accepted:
            words = f"{findings.accepted_words(one.finding)}, in {counted(one.runs, 'run')}"
            yield from self._wrapped(f"✓ {words}")
        for words in suites.absent(self.suite):
            yield from self._wrapped(f"▲ {words}")

    def _wrapped(self, line: str, indent: int = 2) -> list[str]:
        wrapper = textwrap.TextWrapper(self.width, "", " " * indent)
        wrapper.break_long_words = wrapper.break_on_hyphens = False
        return wrapper.wrap(line) if self.width else [line]

    def _gaps(self) -> Iterator[str]:
        """The runs that were repeated or are missing."""
        suite = self.suite
        lines = [
            f"repeated: seed {run.spec.seed}, {suites.label(Combination(run.spec))}: {run.sentence}"
            for run in suite.again
        ]
        if missing := suites.left(suite):
            lines.append(
                f"{counted(sum(one.planned - one.done for one in missing), 'run')} missing:"
            )
        for one in missing[:LISTED]:
            lines.append(
                f"  {count(one.planned - one.done)} of {count(one.planned)}: {suites.label(one)}"
            )
        if len(missing) > LISTED:
            lines.append(f"  and {counted(len(missing) - LISTED, 'more combination')}")
        for one in suite.combinations:
            if one.done and not one.tested and not suite.covered:
                lines.append(f"no conclusive run: {suites.label(one)}")
        for line in lines:
            yield from self._wrapped(line, 4)

    def _coverage(self) -> Iterator[str]:
        """Lists what was covered, and what was not. A violation leaves the latter to the page."""
        if covered := suites.coverage(self.suite):
            yield from ("", "Covered by conclusive runs:")
        for name, text in covered.items():
            yield from self._wrapped(f"  {name:<10} {text}", 13)
        if self._hints and not self._violations:
            yield from ("", "Not tested:")
            for hint in self._hints:
                yield from self._wrapped(f"  {hint}", 4)

    def _checklist(self) -> Iterator[str]:
        lines = suites.checklist_lines(self.suite)
        remarks = suites.checklist_remarks(self.suite)
        if lines or remarks:
            yield from ("", "Checklist:")
        width = max((len(count(line.count)) for line in lines), default=0)
        for line in lines[:MOST_ROWS]:
            words = f"  {line.mark} {count(line.count):>{width}}  {line.words}"
            yield from self._wrapped(words, width + 6)
        if lines[MOST_ROWS:]:
            yield f"  The report has {counted(len(lines) - MOST_ROWS, 'more row')}."
        for remark in remarks:
            yield from self._wrapped(f"  {remark}")

    @property
    def _hints(self) -> list[str]:
        """Each hint names what was not tested, and then what it needs. Long lists are cut."""
        if not self.suite.covered:
            return []
        hints = []
        for hint in self.suite.covered.hints:
            untested, colon, need = clean(hint).partition(": ")
            hints.append(f"{joined(tuple(untested.split(', ')), 'and')}{colon}{need}")
        return hints

    @property
    def _violations(self) -> list[SuiteFailure]:
        return suites.violations(self.suite)

    def _failures(self, room: int) -> list[str]:
        """Describes all failures. The violations get the most detail that fits into ``room`` rows.

        Evidence and reduced runs get additional rows. If even the titles do not fit, the last ones
        are left out. Other failures come before the violations, so they scroll away first.
        """
        violations = self._violations
        room += sum(_rows([*one.first.evidence]) for one in violations[:LISTED])
        room += SMALL_RUN_ROWS * sum(bool(suites.small_run(one)) for one in violations)
        others = [one for one in self.suite.failures if one not in violations]
        for detail in reversed(Detail):
            lines = [line for one in violations for line in self._failure(one, detail)]
            if _rows(lines) <= room:
                break
        shown = len(violations)
        while _rows(lines) > room and shown > 1:
            shown -= 1
            lines = [
                line for one in violations[:shown] for line in self._failure(one, Detail.TITLE)
            ]
            lines.append(f"  The report has {counted(len(violations) - shown, 'more finding')}.")
        return [*(line for one in others for line in self._failure(one, Detail.ALL)), *lines]

    def _failure(self, failure: SuiteFailure, detail: Detail) -> Iterator[str]:
        """Describes a failure. One with a reduced run names its report at a lower ``detail``."""
        head = f"{outcome_style(failure.word)[0]} {failure.system}  {suites.title(failure)}"
        sentence = suites.headline(failure)
        cause = suites.cause(failure)
        if detail > Detail.CAUSE:
            yield ""
            head += f"  ({suites.status(failure)})" if suites.is_failure(failure) else ""
        named = failure.finding or failure.doubt
        yield from self._wrapped(f"{head}  [{named.id}]" if named else head)
        if detail > Detail.TITLE and suites.small_run(failure):
            yield from self._small_run(failure, detail)
        elif detail is Detail.CAUSE:
            yield from wrapped(cause or sentence, most=2)
        elif detail is Detail.REPORT:
            for text in (*failure.first.evidence, cause or sentence):
                yield from self._wrapped(f"  {text}")
        elif detail is Detail.ALL:
            for text in filter(None, (sentence, *failure.first.evidence, cause)):
                yield from self._wrapped(f"  {text}")
            for name, text in suites.facts(failure, self.suite):
                yield from self._wrapped(f"  {name:<8} {text}", 11)
        if detail > Detail.TITLE and not suites.small_run(failure):
            for obstacle in suites.steps(failure):
                yield from self._wrapped(f"  {obstacle}")
        if detail > Detail.TITLE and (outside := suites.outside(failure)):
            yield from self._wrapped(f"  {outside}")
        names_report = detail > (Detail.TITLE if suites.small_run(failure) else Detail.CAUSE)
        if names_report and (report := suites.report_of(failure.first, self.brief.out)):
            yield f"  {'report':<8} {report}"

    def _small_run(self, failure: SuiteFailure, detail: Detail) -> Iterator[str]:
        """Describes a failure by its reduced run. Only the page has the original runs' faults."""
        for text in (suites.headline(failure), *failure.first.evidence):
            yield from self._wrapped(f"  {text}")
        lines = suites.steps(failure, facts=detail > Detail.CAUSE)
        if failure.reduction and len(failure.reduction.steps) > MOST_STEPS:
            lines = [f"{reduction.heading(failure.reduction)}. The report lists them."]
        for line in lines:
            yield from self._wrapped(f"  {line}", 8)
        if cause := suites.cause(failure):
            yield from self._wrapped(f"  {cause}")
        if detail is Detail.ALL:
            for evidence in suites.evidence(failure):
                yield from self._wrapped(f"  {evidence}")

    def _verdict(self) -> Iterator[str]:
        brief = self.brief
        yield title_line(brief.outcome.word, brief.exit_code, self.width or WIDTH)
        for sentence in brief.sentences:
            yield from self._wrapped(f"  {sentence}")
        if brief.answers:
            yield f"  {ANSWER}"
            yield from (f"  {line}" for line in columns(brief.answers))
        page = brief.out / "index.html"
        report = [("Report", clean(path_words(page)))] if page.is_file() else []
        yield from columns([*brief.accept_step, *report, *brief.next_step()])


def _rows(lines: list[str]) -> int:
    """The height of lines on a screen, with room for breaks between words."""
    return sum(max(height([line]), len(wrapped(line, "", "  "))) for line in lines)

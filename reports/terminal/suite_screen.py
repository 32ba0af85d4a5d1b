"""The summary of a suite on the console. Its end fits on one screen, and the page has the rest."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path

from harness.core.results.causes import Cause
from harness.core.results.outcome import RunOutcome
from harness.core.verdict import ExitCode
from harness.reports import findings, reduction
from harness.reports.exports import checklist, suites
from harness.reports.findings import published_bug
from harness.reports.screen import HEIGHT, height, title_line, wrapped
from harness.reports.textline import WIDTH
from harness.reports.words import (
    budget_words,
    clean,
    columns,
    count,
    counted,
    folder_command,
    joined,
    outcome_style,
    path_words,
)
from harness.suite_results.campaign import Combination, Failure, Suite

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
    """The summary of a suite.

    Attributes:
        out: the folder of the runs.
        exit_code: that of the command.
        obstacle: what has ended the suite early, and what to do. It replaces the next step.
        width: if it is set, sentences are wrapped. Commands and paths never are.
        next_budget_s: the budget to advise, if the suite chooses its runs.
    """

    suite: Suite
    out: Path
    exit_code: ExitCode
    obstacle: str = ""
    width: int = 0
    next_budget_s: float = 0.0

    def lines(self) -> list[str]:
        """A line for each finding, what was tested, each failure, and the verdict."""
        end = ["", *self._verdict()]
        before = *self._overview(), *self._gaps(), *self._coverage(), *self._checklist()
        if self._violations:  # Accepted findings must not take their room.
            return [*before, *self._accepted(), *self._failures(HEIGHT - _rows(end)), *end]
        return [*before, *self._failures(HEIGHT - _rows(end)), *self._accepted(), *end]

    def _overview(self) -> Iterator[str]:
        """Its lines are not wrapped, so that each finding has exactly one."""
        if self._violations:
            yield from ("", "Findings:")
        for number, failure in enumerate(self._violations, 1):
            yield f"  {number}. {suites.one_line(failure)}"

    def _accepted(self) -> Iterator[str]:
        yield from [""] if self.suite.accepted or self.suite.absent else []
        for one in self.suite.accepted:
            words = f"{findings.accepted_words(one.defect)}, in {counted(one.runs, 'run')}"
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
        """After a violation, what was not tested is of no use yet, so only the page has it."""
        if covered := suites.coverage(self.suite):
            yield from ("", "Covered by conclusive runs:")
        for name, text in covered.items():
            yield from self._wrapped(f"  {name:<10} {text}", 13)
        if self._hints and not self._violations:
            yield from ("", "Not tested:")
            for hint in self._hints:
                yield from self._wrapped(f"  {hint}", 4)

    def _checklist(self) -> Iterator[str]:
        lines, remarks = checklist.lines(self.suite), suites.checklist_remarks(self.suite)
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
        hints = (
            (clean(hint).partition(": ") for hint in self.suite.covered.hints)
            if self.suite.covered
            else ()
        )
        return [
            f"{joined(tuple(what.split(', ')), 'and')}{colon}{need}" for what, colon, need in hints
        ]

    @property
    def _violations(self) -> list[Failure]:
        return suites.violations(self.suite)

    def _failures(self, room: int) -> list[str]:
        """The other failures come before the violations, so they are the first to scroll away."""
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

    def _failure(self, failure: Failure, detail: Detail) -> Iterator[str]:
        head = f"{outcome_style(failure.word)[0]} {failure.system}  {suites.title(failure)}"
        sentence, cause = suites.headline(failure), suites.cause(failure)
        if detail > Detail.CAUSE:
            yield ""
            head += f"  ({suites.status(failure)})" if suites.is_failure(failure) else ""
        named = failure.defect or failure.doubt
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
            for why in suites.steps(failure):
                yield from self._wrapped(f"  {why}")
        if detail > Detail.TITLE and (outside := suites.outside(failure)):
            yield from self._wrapped(f"  {outside}")
        has_folder = detail > (Detail.TITLE if suites.small_run(failure) else Detail.CAUSE)
        if has_folder and (report := suites.report_of(failure.first, self.out)):
            yield f"  {'report':<8} {report}"

    def _small_run(self, failure: Failure, detail: Detail) -> Iterator[str]:
        """The page has the symptoms and the faults of the original runs."""
        for text in (suites.headline(failure), *failure.first.evidence):
            yield from self._wrapped(f"  {text}")
        lines = suites.steps(failure, facts=detail > Detail.CAUSE)
        if failure.reduction and len(failure.reduction.steps) > MOST_STEPS:
            lines = [f"{reduction.heading(failure.reduction)}. The report lists them."]
        for line in lines:
            yield from self._wrapped(f"  {line}", 8)
        if cause := suites.cause(failure):
            yield from self._wrapped(f"  {cause}")
        for evidence in suites.evidence(failure) if detail is Detail.ALL else ():
            yield from self._wrapped(f"  {evidence}")

    def _verdict(self) -> Iterator[str]:
        suite = self.suite
        yield title_line(RunOutcome.of(self.exit_code).word, self.exit_code, self.width or WIDTH)
        runs = counted(sum(made.done for made in suite.combinations), "run")
        words = f"{counted(len(suite.combinations), 'combination')}, {runs}"
        words = f"  {words}: {suites.totals(suite) or 'no results'}"
        numbers = {"finding": len(self._violations), "open doubt": len(suites.doubts(suite))}
        numbers["accepted finding"] = len(suite.accepted)
        found = ", ".join(counted(number, noun) for noun, number in numbers.items() if number)
        yield from self._wrapped(f"{words}. {found}." if found else words)
        if suite.covered and not (suite.is_conclusive or self._violations or suites.doubts(suite)):
            why = suites.why_inconclusive(suite)
            yield from self._wrapped(f"  The suite is inconclusive, because {why}.")
        if self.obstacle:
            yield from self._wrapped(f"  {self.obstacle}")
        page = self.out / "index.html"
        rows = [("Report", clean(path_words(page)))] if page.is_file() else []
        deciding = self._violations or ([] if self.obstacle else suites.doubts(suite))
        if deciding and (command := suites.accept_command(deciding[0], self.out)):
            rows.insert(0, (findings.accept_label(len(deciding)), command))
        yield from columns([*rows, *self._next_step()])

    def _next_step(self) -> Iterator[tuple[str, str]]:
        """A command for the worst failure, or else a larger budget."""
        failures = self._violations or [*filter(suites.is_failure, self.suite.failures)]
        has_advice = self.obstacle or checklist.shortfall(self.suite)
        if self.next_budget_s and not (failures or has_advice):
            yield (
                "Next: Test more",
                f"raise --budget to {budget_words(self.next_budget_s)} for more",
            )
        if not failures or (self.obstacle and not self._violations):
            return
        worst = failures[0]
        which = "the first" if len(failures) > 1 else "it"
        if bug := published_bug(Cause(worst.cause)):
            option = f"--sql-variety {','.join(bug.left_out_of(()))}"
            yield "Next: Test the other SQL", f"add {option} to the command"
        elif command := suites.bisect_command(worst, self.out):
            yield f"Next: Bisect {which}", command
        elif command := suites.confirm_command(worst, self.out):
            yield "Next: Confirm a fix", command
        elif worst.first.folder and self._violations:
            yield f"Next: Repeat {which}", folder_command("replay", self.out / worst.first.folder)
        else:
            yield f"Next: Repeat {which}", suites.repeat_command(worst.first, self.out)


def _rows(lines: list[str]) -> int:
    """The height of lines on a screen, with room for breaks between words."""
    return sum(max(height([line]), len(wrapped(line, "", "  "))) for line in lines)

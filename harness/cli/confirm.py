"""``harness confirm``: tests whether a fix has removed the violation of a run."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import click

from harness.cli.meter import say, say_json
from harness.cli.options import jobs_option, json_option, out_option, yes_option
from harness.core.verdict import ExitCode
from harness.debug.confirmation import LUCK, Answer, runs_needed
from harness.debug.rate import Rate
from harness.reports.screen import wrapped
from harness.reports.words import counted, outcome_style, path_words
from harness.series.confirmation import NO_RATE, Confirmed, Repetitions, confirm
from harness.store import load_run

_SIGNS = {Answer.FIXED: "valid", Answer.STILL_THERE: "invalid", Answer.CANNOT_TELL: "inadequate"}


@click.command("confirm")
@click.argument("run", type=click.Path(path_type=Path))
@jobs_option
@yes_option
@out_option
@json_option
def confirm_command(run: Path, jobs: int, yes: bool, out: Path, as_json: bool) -> int:
    """Test whether a fix has removed the violation of RUN.

    The answer is "fixed" (exit code 0), "still there" (1) or "cannot tell" (4). The number of
    trials follows from the measured rate of RUN. Suites and `harness shrink` measure the rate of
    the run that they name. For any other run, call this command once before the fix. A trial counts
    only if it went through the same steps as RUN.

    This executes the commands that RUN names, such as its --server. Repeat only runs that you
    trust.
    """
    # The link `latest` may lead to a repetition afterwards.
    original = load_run(run)
    original = replace(original, folder=run.resolve()) if run.is_symlink() else original
    result = confirm(original, out, jobs, say, yes=yes)
    tally, answer = result.runs.tally, result.runs.answer
    is_open = result.runs.is_interrupted and answer is Answer.CANNOT_TELL
    code = ExitCode.INTERRUPTED if is_open else answer.exit_code
    say("", f"{outcome_style(_SIGNS[answer])[0]} {answer.value.upper()}  (exit code {code.value})")
    say(*wrapped(" ".join((*_reasons(result), *result.notes))))
    if result.failed:
        say(f"  Report  {path_words(result.failed.folder / 'report.html')}")
    if as_json:
        say_json(
            answer=answer.value,
            exit_code=code,
            failed=tally.failed,
            passed=tally.rate.passed,
            unclear=tally.rate.unclear,
            needed=tally.needed,
            run=result.failed and path_words(result.failed.folder),
        )
    return code


def _reasons(result: Confirmed) -> Iterator[str]:
    runs, rate = result.runs, result.runs.tally.rate
    before = Rate.stored_in(runs.original)
    if rate.tried:
        yield f"The violation showed in {rate.failed} of {counted(rate.tried, 'run')}."
    if runs.answer is Answer.STILL_THERE:
        yield from _of_failure(result)
    elif runs.answer is Answer.FIXED:
        yield f"Before, it showed in {before.failed} of {before.tried},"
        yield f"so luck is less likely than {LUCK:.0%}."
        if runs.is_unchanged:
            yield "The harness saw no change of the servers' programs or files."
    elif not runs.obstacle:
        yield from _of_doubt(runs)
    if runs.obstacle:
        yield runs.obstacle


def _of_failure(result: Confirmed) -> Iterator[str]:
    runs, rate = result.runs, result.runs.tally.rate
    if rate.related:
        yield f"{counted(rate.related, 'run')} had another symptom, which can have the same cause."
    if not runs.tally.failed:
        yield "But it showed again with the seed of the original run."
    if result.failed:
        yield result.failed.ending.sentence
    if runs.measured.tried and runs.is_interrupted:
        yield "These runs do not add to the rate, because they were interrupted."
    elif not (runs.is_unchanged or runs.tally.needed):
        if not result.is_warned:
            yield NO_RATE
    elif runs.measured.tried:
        if needed := runs_needed(Rate.stored_in(load_run(runs.original.folder))):
            yield f"A fix will need {counted(needed, 'run')} without it."
        else:
            yield "This is too seldom to confirm a fix. Run this command again to measure more."


def _of_doubt(runs: Repetitions) -> Iterator[str]:
    rate, known = runs.tally.rate, Rate.stored_in(load_run(runs.original.folder))
    if runs.tally.needed or rate.tried < runs.tally.measuring:
        yield f"{counted(rate.unclear, 'run')} did not count. The last reason: {runs.doubt}"
        return
    reason = f"it showed in only {known.failed} of {known.tried} replays"
    yield f"This may be luck, because {reason if known.failed else 'its rate is unknown'}."
    yield "Run this command without the fix to measure it, or make the run smaller first."

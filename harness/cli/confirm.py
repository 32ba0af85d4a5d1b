"""``harness confirm``: tests whether a fix has removed the violation of a run."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import click

from harness.cli.meter import say, say_json
from harness.cli.options import jobs_option, json_option, out_option, yes_option
from harness.core.results.setup import REPLAYS
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.debug.confirmation import LUCK, Answer, runs_needed
from harness.debug.shrink.shrink import signature_of
from harness.reports.screen import wrapped
from harness.reports.words import counted, outcome_style, path_words
from harness.series.confirmation import Confirmed, confirm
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
    trials follows from the measured rate of RUN. Suites and `harness shrink` measure the rate of a
    small run. For any other run, call this command once before the fix.

    This executes the commands that RUN names, such as its --server. Repeat only runs that you
    trust.
    """
    # The link `latest` may lead to a repetition afterwards.
    original = load_run(run)
    original = replace(original, folder=run.resolve()) if run.is_symlink() else original
    result = confirm(original, out, jobs, say, yes=yes)
    tally, answer = result.tally, result.tally.answer
    is_open = result.is_interrupted and answer is Answer.CANNOT_TELL
    code = ExitCode.INTERRUPTED if is_open else answer.exit_code
    say("", f"{outcome_style(_SIGNS[answer])[0]} {answer.value.upper()}  (exit code {code.value})")
    say(*wrapped(" ".join(_reasons(original, result))))
    if result.failed:
        say(f"  Report  {path_words(result.failed.folder / 'report.html')}")
    if as_json:
        say_json(
            answer=answer.value,
            exit_code=code,
            failed=tally.failed,
            passed=tally.passed,
            unclear=tally.unclear,
            needed=tally.needed,
            run=result.failed and path_words(result.failed.folder),
        )
    return code


def _reasons(original: RunRecord, result: Confirmed) -> Iterator[str]:
    tally, (failed, tried) = result.tally, original.repeats.counts.get(REPLAYS, (0, 0))
    runs = counted(tally.failed + tally.passed, "run")
    yield f"The violation showed in {tally.failed} of {runs}."
    if tally.answer is Answer.STILL_THERE:
        if result.failed:
            yield result.failed.ending.sentence
            if not signature_of(original).anomalies(result.failed):
                yield "This is another symptom, but it can have the same cause."
        if tally.needed is None and (needed := runs_needed(load_run(original.folder))):
            yield f"A fix will need {counted(needed, 'run')} without it."
    elif tally.answer is Answer.FIXED:
        yield f"Before, it showed in {failed} of {tried}, so luck is less likely than {LUCK:.0%}."
        if result.is_unchanged:
            yield "The harness saw no change of the servers' programs or files."
    elif result.is_interrupted:
        yield "The runs were interrupted."
    elif tally.needed or tally.unclear > tally.passed:
        yield f"{counted(tally.unclear, 'run')} did not count. The last reason: {result.doubt}"
    else:
        known = f"it showed in only {failed} of {tried} replays" if tried else "its rate is unknown"
        yield f"This may be luck, because {known}. Run this command without the fix to measure it."

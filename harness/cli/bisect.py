"""``harness bisect``: finds the first commit that has the violation of a run.

The exit codes are:

- 0: The first bad commit was found.
- 1: The good commit has the violation too.
- 2: There is no repository, a commit is unknown, or the run has no violation.
- 3: Because of skipped commits, several commits can be the first bad one. The output lists them.
- 4: The violation does not repeat at the bad commit, or so rarely that a good commit would need
  more than 30 runs.
- 5: The good or the bad commit cannot be tested.

``git bisect run`` can call the command too. A commit then counts as good after five runs, so raise
``--test-count`` if the violation occurs in less than 60 % of the runs. If the violation never
repeats, git blames the commit that you marked as bad.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import click

from harness.cli.meter import say, say_json
from harness.cli.options import count_option, json_option, out_option, yes_option
from harness.core.errors import UsageError
from harness.debug.bisect.git import Checkout
from harness.debug.bisect.search import RISK, STEP_PASSES, Bisection, Tested
from harness.reports.words import path_words

STEP_CODES = {"good": 0, "bad": 1, "skip": 125}
"""The exit codes that ``git bisect run`` expects."""

ABORT = 128
"""This exit code and greater ones end ``git bisect run``."""


@click.command("bisect")
@click.argument("run", type=click.Path(path_type=Path))
@click.option("--good", metavar="COMMIT", help="A commit without the violation.")
@click.option("--bad", metavar="COMMIT", help="A commit with the violation. Default: HEAD.")
@click.option("--build", metavar="COMMAND", help="A shell command that builds each commit.")
@count_option(
    None,
    "How many runs a commit must pass to count as good. Default: derived from how often the "
    f"violation repeats, or {STEP_PASSES} if `git bisect run` calls this command.",
)
@yes_option
@out_option
@json_option
def bisect_command(
    run: Path,
    good: str | None,
    bad: str | None,
    build: str | None,
    test_count: int | None,
    yes: bool,
    out: Path,
    as_json: bool,
) -> int:
    """Find the first commit that has the violation of RUN, the folder of a failed run.

    Commits are tested in a temporary checkout, with the options, seed and faults of RUN.

    Without --good, only the current files are tested. Use this as `git bisect run harness bisect
    RUN`.
    """
    bisection = Bisection.of(run, build or "", out, say)
    result: dict[str, object] = {}
    if good is not None:
        bisection.confirm(yes=yes)
        found = bisection.search(good, bad or "HEAD", test_count)
        say("", *found.lines)
        code = int(found.exit_code)
        result = {"suspects": found.suspects, "confidence": round(found.confidence, 4)}
    elif bad is None and bisection.home.is_bisecting():
        bisection.confirm(yes=yes)
        step = bisection.step(test_count or STEP_PASSES)
        if step.mark == "good":
            rate = 1 - RISK ** (1 / step.share.tried)
            say(f"  This excludes a violation that {rate:.0%} of runs have ({1 - RISK:.0%} sure).")
        code = STEP_CODES[step.mark]
    else:
        raise UsageError("No good commit given. Pass --good COMMIT, or use `git bisect run`.")
    if as_json:
        say_json(exit_code=code, **result, commits=[*map(_data, bisection.tested.values())])
    return code


def for_git(code: int, arguments: Sequence[str]) -> int:
    """Replaces the exit code of an error in a step of ``git bisect run`` by one that aborts.

    Otherwise git would mark the commit as bad, for example after a mistyped option.
    """
    is_step = not any(it.partition("=")[0] == "--good" for it in arguments)
    with suppress(UsageError, OSError):
        if is_step and code not in STEP_CODES.values() and Checkout.here().is_bisecting():
            return max(code, ABORT)
    return code


def _data(tested: Tested) -> dict[str, object]:
    folder = tested.decisive.folder
    return {
        "commit": tested.commit,
        "mark": tested.mark,
        "found": tested.share.found,
        "trials": tested.share.tried,
        "sentence": tested.decisive.sentence,
        "run": folder and path_words(folder),
    }

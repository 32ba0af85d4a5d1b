"""``harness explain``: finds the moment at which the violation of a run became inevitable.

The exit code is 0 if there is a result, 2 if the run cannot be explained, and 3 if no run ended in
time.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import asdict
from math import ceil, inf
from pathlib import Path

import click

from harness.cli.meter import Meter, say, say_json
from harness.cli.option_types import SECONDS
from harness.cli.options import count_option, json_option, yes_option
from harness.core.outputs import REPORT, require_replaceable
from harness.core.results.explanation import Explanation
from harness.core.units import SECOND
from harness.core.verdict import ExitCode
from harness.optional.explain.inquiry import MOMENTS, REAL_COUNT, SIMULATED_COUNT, Inquiry, store
from harness.reports.model import REPORT_FILE
from harness.reports.words import columns, counted, instant, kind_words, path_words
from harness.store import load_run

BAR = 20
"""The width of the bar for a probability of 100 %."""

EVENTS = 4
"""How many events of each jump are printed. The report has more."""

RESULTS = {True: "violation", False: "not this violation", None: "no result"}


@click.command("explain")
@click.argument("run", type=click.Path(path_type=Path))
@click.option(
    "--moments",
    type=click.IntRange(2, 200),
    default=MOMENTS,
    help="The number of moments in the run at which to measure the probability of the violation.",
)
@count_option(
    None,
    "The maximum number of runs per moment. "
    f"Default: {SIMULATED_COUNT} in simulation, {REAL_COUNT} on real nodes.",
)
@click.option(
    "--budget",
    "budget_s",
    type=SECONDS,
    help="How long to search, in seconds. Default: no limit.",
)
@click.option(
    "--check",
    help="The check whose violation to explain, such as linearizable. Default: the one with the "
    "earliest violation.",
)
@yes_option
@json_option
def explain_command(
    run: Path,
    moments: int,
    test_count: int | None,
    budget_s: float | None,
    check: str | None,
    yes: bool,
    as_json: bool,
) -> int:
    """Find the moment at which the violation of RUN became inevitable, and what happened then.

    A run of the runtime sim or vm is repeated up to several moments, and continued from each with
    other random choices and no further fault. Other runs are repeated with their first faults. The
    result is added to the report of RUN. Ctrl-C ends the search and keeps what is known.

    This executes the commands that RUN names, such as its --server, --client and --ssh. Explain
    only runs that you trust.
    """
    until = time.monotonic() + (inf if budget_s is None else budget_s)
    record = load_run(run)
    require_replaceable(run / REPORT_FILE, REPORT)
    inquiry = Inquiry.of(
        record, check=check, moments=moments, count=test_count, until=until, yes=yes
    )
    wanted = inquiry.wanted
    say(f"Explaining {path_words(run)}: {wanted.checker}, {kind_words(wanted.kind)}")
    explanation = _with_meter(inquiry) if inquiry.simulated else _with_lines(inquiry)
    if failed := inquiry.search.failed:
        say(f"{counted(failed, 'run')} could not be completed and did not count.")
    code = ExitCode.VALID
    if explanation is None:
        say("No run had a result, so nothing was stored.")
        code = ExitCode.UNKNOWN
    else:
        say("", *_lines(explanation), "")
        if not explanation.complete and record.explanation and record.explanation.complete:
            say("The report keeps the complete result of an earlier search.")
        else:
            say(f"report  {path_words(store(record, explanation))}")
    code = ExitCode.INTERRUPTED if inquiry.interrupted else code
    if as_json:
        data = asdict(explanation) if explanation else {}
        say_json(exit_code=code, run=path_words(run), **data)
    return code


def _with_meter(inquiry: Inquiry) -> Explanation | None:
    """Searches, and shows how many moments were measured."""
    seen: set[int] = set()
    with Meter(inquiry.search.moments) as meter:

        def step(at_ns: int, result: bool | None) -> None:
            if inquiry.search.is_slow:
                meter.line(f"  from {instant(at_ns)}: {RESULTS[result]}")
            if at_ns not in seen:
                seen.add(at_ns)
                meter.step(f"moments, now at {instant(at_ns)}")

        inquiry.search.observer = step
        return inquiry.explain()


def _with_lines(inquiry: Inquiry) -> Explanation | None:
    """Searches on real nodes. Prints how long this may take, and a line for each run."""
    runs, seconds = inquiry.effort()
    say(f"This may take {counted(runs, 'run')} and {counted(ceil(seconds / 60), 'minute')}.")

    def line(at_ns: int, result: bool | None) -> None:
        faults = sum(it < at_ns for it in inquiry.timeline.started.values())
        say(f"  with {counted(faults, 'fault')}: {RESULTS[result]}")

    inquiry.search.observer = line
    return inquiry.explain()


def _lines(explanation: Explanation) -> Iterator[str]:
    jumps = {jump.after: f"jump {number}" for number, jump in enumerate(explanation.jumps, 1)}
    rows = [("moment", "violations", "95 % interval", "probability", "")]
    for it in explanation.estimates:
        filled = round(it.probability * BAR)
        bar = f"{'━' * filled}{'·' * (BAR - filled)} {it.probability:4.0%}"
        shares = f"{it.violations} of {it.runs}", f"{it.low:.0%}–{it.high:.0%}"
        rows.append((_moment(it.at_ns), *shares, bar, jumps.get(it, "")))
    yield from columns(rows, right=3)
    for jump in explanation.jumps:
        before, after = jump.before, jump.after
        yield ""
        yield f"{jumps[after]}: from {before.probability:.0%} to {after.probability:.0%}"
        yield from columns([(_moment(it.at_ns), it.words) for it in jump.events[:EVENTS]], right=1)
    yield from ("", explanation.sentence)


def _moment(at_ns: int) -> str:
    """A time with microseconds, because the moments around an event are that close."""
    return f"{at_ns / SECOND:.6f} s"

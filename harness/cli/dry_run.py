"""``--dry-run`` of ``harness run`` and ``harness suite``."""

from __future__ import annotations

import json
import shutil
import sys
from collections.abc import Iterable, Sequence
from dataclasses import asdict, replace
from itertools import chain, islice
from pathlib import Path

import click

from harness.cli.meter import say
from harness.core.results.outline import Outline
from harness.core.util.dry_run import skipped_steps
from harness.core.verdict import ExitCode
from harness.privacy.public import public, redactor_for
from harness.reports.terminal.outline import lines
from harness.reports.words import counted
from harness.runs.plan.outline import outline_of, unknown_of, untested_of
from harness.runs.plan.prepare import SystemRun, prepare
from harness.series.life_cycle import SuiteOptions, planned

MOST_CHOICES = 4
"""How many runs of a suite are foreseen. Later ones depend too much on the results."""


def show_runs(
    runs: Sequence[SystemRun],
    out: Path,
    about_runs: str = "",
    untested: Iterable[str] | None = None,
    *,
    as_json: bool,
) -> int:
    """Prints what the runs would do. By default, ``untested`` has their impossible faults."""
    if untested is None:
        untested = chain(*map(untested_of, runs))
    outline = Outline(
        runs=tuple(outline_of(run, out) for run in runs),
        about_runs=about_runs,
        untested=tuple(dict.fromkeys(untested)),
        unknown=tuple(dict.fromkeys(chain(skipped_steps(), *map(unknown_of, runs)))),
    )
    width = shutil.get_terminal_size().columns if sys.stdout.isatty() else sys.maxsize
    say(*lines(outline, width))
    if as_json:
        click.echo(json.dumps({"dry_run": True, **asdict(outline)}))
    return ExitCode.VALID


def show_suite(suite: SuiteOptions, *, as_json: bool) -> int:
    """Prints the first runs that a suite would choose, or else the first of each combination."""
    made, explorer = planned(suite)
    seed = suite.seed
    if not explorer:
        runs = [prepare(replace(one.spec, seed=seed)) for one in made]
        each = counted(suite.test_count, "run")
        about = f"The suite makes {each} of each combination, from seed {seed}."
        return show_runs(runs, suite.out, about, as_json=as_json)
    runs = [*map(prepare, islice(explorer.foresee(suite.explorer_budget_s, seed), MOST_CHOICES))]
    about = (
        f"The suite begins with these runs (seed {seed}). It adapts the later ones to the results "
        "and the speed of the earlier ones."
    )
    untested = public(explorer.hints, redactor_for(explorer.spec))
    return show_runs(runs, suite.out, about, untested, as_json=as_json)

"""Adds to the bug report of a run what later runs have shown.

The folders of runs cannot be counted instead, because often only the failed ones are kept.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from harness import reports
from harness.core.results.reduction import Reduction
from harness.core.results.setup import CALLS, REPLAYS, SEEDS, SHRUNK, SUITE, Repeats
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.core.walks import walks_of
from harness.debug.rate import Rate
from harness.debug.walk_plans import rounds_of
from harness.debug.wanted import Wanted, worst_violation
from harness.reports import steps
from harness.reports.words import clean, path_words
from harness.runs.judge.descriptions import described
from harness.runs.setup.tested_code import digest_now
from harness.runs.triage.steps import with_findings
from harness.store import load_run
from harness.store.setup import save
from harness.suite_results.campaign import RunSummary, Suite


def note_suite(suite: Suite, out: Path) -> None:
    """Notes how often a suite had each violation, in the runs that its summary names."""
    for failure in suite.failures:
        if not failure.symptoms:
            continue
        for folder in {failure.first.folder, failure.quickest.folder} - {""}:
            record = load_run(out / folder)
            if record.plan and record.plan.shrunk_from:
                continue
            ids = {finding.id for finding in failure.shown}
            rate = Rate.from_counts(failure.share.found, failure.share.tried)
            if not record.ending.own or record.ending.own.id in ids:
                _store(record, _with(record.repeats, SUITE, rate))
            for finding in record.ending.beside:
                if finding.id in ids:
                    beside = record.about(finding)
                    _store(beside, _with(beside.repeats, SUITE, rate))


def note_seeds(kept: Iterable[RunRecord], runs: Sequence[RunSummary]) -> None:
    """Notes how many runs that differ only in their seeds had the violation of each kept run."""
    without_seeds = {replace(run.spec, seed=0) for run in runs}
    if len(without_seeds) != 1:
        return
    passes = Rate(passed=sum(run.exit_code is ExitCode.VALID for run in runs))
    kinds = [run.symptom for run in runs if run.exit_code is ExitCode.VIOLATION]
    for record in kept:
        if wanted := worst_violation(record):
            rate = passes + Rate.of(map(wanted.shown_as, kinds))
            _store(record, _with(record.repeats, SEEDS, rate))


def note_replays(original: RunRecord, wanted: Wanted, replays: Iterable[RunRecord]) -> None:
    """Adds replays to the earlier ones. Those of a changed system, such as a fix, do not count."""
    unchanged = (replay for replay in replays if is_same_system(original, replay))
    rate = Rate.of(map(wanted.shown_in, unchanged))
    plan = original.plan
    draws_calls = plan and plan.script is None and not plan.searches_crashes
    if draws_calls and not walks_of(original.faults):
        # The trials of `confirm` choose new calls, so they may fail less often than these.
        earlier = Rate.from_counts(*original.repeats.counts.get(CALLS, (0, 0)))
        _store(original, _with(original.repeats, CALLS, earlier + rate))
    elif not original.crash:  # Stored files fail more often than a new search.
        add_replays(original, rate)


def add_replays(original: RunRecord, new: Rate) -> None:
    """Adds the counts of runs of an unchanged system with the original's plan."""
    if new.tried:
        repeats = _with(original.repeats, REPLAYS, Rate.stored_in(original) + new)
        _store(original, replace(repeats, rounds=rounds_of(original.plan)))


def note_shrunk(
    original: RunRecord, smallest: RunRecord, rate: Rate, *, is_same_code: bool = False
) -> None:
    """Notes the result of a reduction, and how often it failed again, in both runs."""
    reduction = smallest.repeats.reduction
    own = replace(smallest.repeats, counts={}, rounds=reduction.rounds if reduction else 1)
    _store(smallest, _with(own, REPLAYS, rate))
    if is_same_code or is_same_system(original, smallest):
        repeats = _with(original.repeats, SHRUNK, rate)
        folder = clean(path_words(smallest.folder))
        story = steps.story(smallest, kept=False)
        _store(original, replace(repeats, smallest=folder, steps=story, reduction=reduction))


def note_unreduced(original: RunRecord, reduction: Reduction) -> None:
    """Notes why a walk has no reduced run."""
    if not original.repeats.smallest:
        _store(original, replace(original.repeats, reduction=reduction))


def is_same_system(original: RunRecord, later: RunRecord) -> bool:
    """Whether a run that has just ended has tested the code of an earlier one."""
    versions = {run.settings.values.get("server") for run in (original, later) if run.settings}
    if len(versions - {None}) > 1:
        return False
    if not (original.setup and later.setup and later.plan):
        return True
    code = later.setup.code or digest_now(later.plan)
    return original.setup.code == code and original.setup.matches(later.setup)


def _with(repeats: Repeats, way: str, rate: Rate) -> Repeats:
    counts = {**repeats.counts, way: rate.counts}
    with_runs = {name: (failed, tried) for name, (failed, tried) in counts.items() if tried}
    return replace(repeats, counts=with_runs)


def _store(record: RunRecord, repeats: Repeats) -> None:
    """Saves the changed repeats of a run with a violation, and writes its reports again."""
    if record.ending.exit_code is ExitCode.VIOLATION and repeats != record.repeats:
        with suppress(OSError):  # The folder may be read-only.
            save(record.folder, repeats)
            record = replace(record, repeats=repeats, results=described(record.results))
            reports.write_if_possible(with_findings(record))

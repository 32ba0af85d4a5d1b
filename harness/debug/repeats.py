"""Adds to the bug report of a run what later runs have shown.

The folders of runs cannot be counted instead, because often only the failed ones are kept.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from harness import reports
from harness.core.results.defects import leading_violation
from harness.core.results.likeness import is_repetition
from harness.core.results.reduction import Reduction
from harness.core.results.setup import REPLAYS, SEEDS, SHRUNK, SUITE, Repeats
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.reports import steps
from harness.reports.words import clean, path_words
from harness.runs.judge.descriptions import described
from harness.runs.triage.steps import triage
from harness.store import load_run
from harness.store.setup import save
from harness.suite_results.campaign import RunSummary, Share, Suite

_CONCLUSIVE = (ExitCode.VALID, ExitCode.VIOLATION)


def note_suite(suite: Suite, out: Path) -> None:
    """Notes how often a suite had each violation, in the runs that its summary names."""
    for failure in (it for it in suite.failures if it.symptoms):
        for folder in {failure.first.folder, failure.quickest.folder} - {""}:
            record = load_run(out / folder)
            if record.plan and record.plan.shrunk_from:
                continue
            ids = {one.id for one in failure.shown}
            if not record.ending.own or record.ending.own.id in ids:
                _store(record, _with(record.repeats, SUITE, failure.share))
            for beside in (record.about(one) for one in record.ending.beside if one.id in ids):
                _store(beside, _with(beside.repeats, SUITE, failure.share))


def note_seeds(kept: Iterable[RunRecord], runs: Sequence[RunSummary]) -> None:
    """Notes how many runs that differ only in their seeds had the violation of each kept run."""
    if len({replace(it.spec, seed=0) for it in runs}) == 1:
        symptoms = [it.symptom for it in runs if it.exit_code in _CONCLUSIVE]
        for record in kept:
            _store(record, _with(record.repeats, SEEDS, _share(record, symptoms)))


def note_replays(original: RunRecord, replays: Iterable[RunRecord]) -> None:
    """Adds replays to the earlier ones. Those of a changed system, such as a fix, do not count."""
    same = (it for it in replays if is_same_system(original, it))
    new = _share(original, [_symptom(it) for it in same if it.ending.exit_code in _CONCLUSIVE])
    add_replays(original, new)


def add_replays(original: RunRecord, new: Share) -> None:
    """Adds the counts of replays of an unchanged system."""
    found, tried = original.repeats.counts.get(REPLAYS, (0, 0))
    _store(original, _with(original.repeats, REPLAYS, Share(found + new.found, tried + new.tried)))


def note_shrunk(original: RunRecord, smallest: RunRecord, share: Share | None) -> None:
    """Notes the result of ``harness shrink``, and how often it failed again, in both runs."""
    share, reduction = share or Share(0, 0), smallest.repeats.reduction
    _store(smallest, _with(Repeats(reduction=reduction), REPLAYS, share))
    if is_same_system(original, smallest):
        repeats = _with(original.repeats, SHRUNK, share)
        folder, story = clean(path_words(smallest.folder)), steps.story(smallest, kept=False)
        _store(original, replace(repeats, smallest=folder, steps=story, reduction=reduction))


def note_unreduced(original: RunRecord, reduction: Reduction) -> None:
    """Notes why a walk has no small run."""
    if not original.repeats.smallest:
        _store(original, replace(original.repeats, reduction=reduction))


def is_same_system(one: RunRecord, other: RunRecord) -> bool:
    """Whether no file, program or version of the system differs, as far as the runs show."""
    versions = {it.settings.values.get("server") for it in (one, other) if it.settings} - {None}
    same = not (one.setup and other.setup) or one.setup.matches(other.setup)
    return same and len(versions) < 2


def _symptom(record: RunRecord) -> str:
    shown = leading_violation(record.ending.own, record.results)
    return shown[1].kind if shown else ""


def _share(record: RunRecord, symptoms: Sequence[str]) -> Share:
    """The share of runs with the same family of violations, because one bug has several kinds."""
    wanted = _symptom(record)
    return Share(sum(is_repetition(wanted, symptom) for symptom in symptoms), len(symptoms))


def _with(repeats: Repeats, way: str, share: Share) -> Repeats:
    counts = {**repeats.counts, way: (share.found, share.tried)}
    return replace(repeats, counts={name: it for name, it in counts.items() if it[1]})


def _store(record: RunRecord, repeats: Repeats) -> None:
    if record.ending.exit_code is ExitCode.VIOLATION and repeats != record.repeats:
        with suppress(OSError):  # The folder may be read-only.
            save(record.folder, repeats)
            record = replace(record, repeats=repeats, results=described(record.results))
            reports.write_if_possible(triage(record))

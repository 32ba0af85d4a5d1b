"""Withdraws the violations of a run whose set-up has caused them. Such a run is wrong usage."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from harness.analysis.operation_context import named_by
from harness.analysis.overload import unjudged
from harness.checker.causes.leftover_data import leftover_data
from harness.checker.causes.separate_nodes import separate_nodes
from harness.core.cluster.set_up_signs import SetUpSigns
from harness.core.errors import HarnessError
from harness.core.faults import MADE_UP
from harness.core.results.causes import Cause
from harness.core.results.outcome import RunOutcome
from harness.core.run import Ending, RunRecord
from harness.core.verdict import Anomaly, gravest
from harness.core.walks import long_name
from harness.store import load_run
from harness.store.layout import NODES

EARLIER_RUNS = 3


def unless_set_up_is_wrong(record: RunRecord) -> RunRecord:
    """The record with the mistake as its ending, if one explains its most severe violation."""
    if record.plan is None or record.plan.simulated:
        return record
    worst = gravest(record.results)
    if worst is None:
        return record
    _, anomaly = worst
    cause = record.extras.attempt("check of the set-up", lambda: _mistake(record, anomaly), None)
    if cause is None:
        return record
    words = " ".join(cause.evidence)
    results = (unjudged(one, words) if one.anomalies else one for one in record.results)
    ending = Ending.of(RunOutcome.WRONG_USAGE, words, record.ending.adequacy)
    return replace(record, results=tuple(results), ending=ending)


def _mistake(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """The mistake in the set-up that explains a violation. None if there is none."""
    assert record.plan
    if cause := _hidden_error(record, anomaly):
        return cause
    signs = SetUpSigns.read(record.folder / NODES)
    if (cause := separate_nodes(record, anomaly, signs)) and cause.id:
        return cause
    # Other servers have a new file system in each run, or get new keys.
    if record.plan.runtime != "netns":
        return None
    return leftover_data(record, anomaly, signs.old_files, _earlier(record))


def _hidden_error(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Finds a method in the violation that has answered although its node could not answer."""
    functions = {call.call.f for call in named_by(record, anomaly)}
    for fault in record.faults:
        methods = fault.took_effect.figures.get(MADE_UP)
        if isinstance(methods, tuple) and functions.intersection(methods):
            return Cause(evidence=(f"During {long_name(fault)}, {fault.took_effect.words}.",))
    return None


def _earlier(record: RunRecord) -> Iterator[RunRecord]:
    """The latest runs before this one that have the same servers. Names begin with the time."""
    own = record.folder.resolve()
    runs = {homes.parent for homes in own.parent.parent.glob(f"*/*/{NODES}")}
    before = sorted((run for run in runs if run.name < own.name), key=lambda run: run.name)
    for folder in reversed(before[-EARLIER_RUNS:]):
        with suppress(HarnessError, OSError):
            other = load_run(folder)
            if other.plan and record.plan and other.plan.spec.target == record.plan.spec.target:
                yield other

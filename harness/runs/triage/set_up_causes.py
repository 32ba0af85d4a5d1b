"""Names the user's set-up as the cause of a violation. This never changes the verdict."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from harness.checker.causes.leftover_data import leftover_data
from harness.checker.causes.separate_nodes import with_separate_nodes
from harness.core.cluster.set_up_signs import SetUpSigns
from harness.core.errors import HarnessError
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.store import load_run
from harness.store.layout import NODES

EARLIER_RUNS = 3


def with_set_up(record: RunRecord, anomaly: Anomaly, cause: Cause) -> Cause:
    """The cause, or one in the set-up that has better evidence."""
    signs = SetUpSigns.read(record.folder / NODES)
    record = replace(record, faults=record.ordinary_faults)
    # Other servers have a new file system in each run, or get new keys.
    shares_files = record.plan and record.plan.runtime == "netns" and not record.crash
    if shares_files and (old := leftover_data(record, anomaly, signs.old_files, _earlier(record))):
        return old
    return with_separate_nodes(record, anomaly, cause, signs)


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

"""Names the user's set-up as the cause of a violation. This never changes the verdict."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from harness.checker.causes.choice import Basis, Row
from harness.checker.causes.leftover_data import leftover_data
from harness.checker.causes.separate_nodes import separate_nodes
from harness.core.cluster.set_up_signs import SetUpSigns
from harness.core.errors import HarnessError
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.store import load_run
from harness.store.layout import NODES

EARLIER_RUNS = 3


def _leftover_data(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    # Other servers have a new file system in each run, or get new keys.
    if not (record.plan and record.plan.runtime == "netns"):
        return None
    return leftover_data(record, anomaly, _signs(record).old_files, _earlier(record))


def _separate_nodes(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    return separate_nodes(record, anomaly, _signs(record))


SET_UP = (Row(Basis.TESTED, _separate_nodes), Row(Basis.STATED, _leftover_data))
"""The rules for real nodes. A search of crash states assumes that the nodes are one cluster."""


def _signs(record: RunRecord) -> SetUpSigns:
    return SetUpSigns.read(record.folder / NODES)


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

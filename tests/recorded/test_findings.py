"""Shows what the triage says about stored runs, so that a change of a rule needs no cluster.

Each folder of the archive has the failed runs of a store with one defect, and the findings that
version 0.6.0 gave them. ``real`` has suites on real nodes, with copies and crash states. ``seeded``
has simulations of the reference server without their traces, and ``traced`` has some with them.
"""

from __future__ import annotations

import tarfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.results.findings import Finding, leading_violation
from harness.core.run import RunRecord
from harness.debug.wanted import Wanted
from harness.runs.triage.steps import triage
from harness.store import load_run
from harness.suite_results.accepted import NOTHING, Accepted, system_of
from harness.suite_results.grouping import each_id_once, group
from harness.suite_results.new_entries import entries_for
from tests.unit.reports import golden

pytestmark = pytest.mark.slow

ARCHIVE = Path(__file__).with_name("failed-runs.tar.xz")


def findings_of(stored: RunRecord, accepted: Accepted = NOTHING) -> tuple[Finding, ...]:
    """Today's findings. The triage would keep a stored cause."""
    ending = replace(stored.ending, cause=None, findings=())
    record = triage(replace(stored, ending=ending), accepted)
    assert not record.missing
    return record.ending.findings


def accepting(stored: RunRecord) -> Accepted:
    """The entries for the stored findings."""
    assert stored.plan
    system, defects = system_of(stored.plan.spec), stored.ending.findings
    return Accepted(
        tuple(entry for one in defects for entry in entries_for(system, one, [one], "x"))
    )


def lines_of(folder: Path) -> Iterator[str]:
    found = []
    for run in sorted(folder.iterdir()):
        stored = load_run(run)
        for one in findings_of(stored):
            found.append(one)
            kinds = ", ".join(dict.fromkeys(seen.kind for seen in one.sightings))
            yield f"  run {run.name}: {one.id} ({kinds}): {one.cause_id or 'no cause'}"
        for one in findings_of(stored, accepting(stored)):
            if not one.accepted:
                yield f"  run {run.name}: the old entries do not cover {one.id}"
    for failure in each_id_once(group(found)):
        yield f"  finding {failure.finding.id}: {failure.finding.title}"


@pytest.fixture(scope="module")
def stores(tmp_path_factory):
    folder = tmp_path_factory.mktemp("stores")
    with tarfile.open(ARCHIVE) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # since Python 3.11.4
        archive.extractall(folder)
    return folder


def test_a_reduction_would_take_a_run_as_an_example_of_its_own_finding(stores: Path) -> None:
    kinds = set()
    for record in map(load_run, stores.glob("real/*/*")):
        if shown := leading_violation(record.ending.own, record.results):
            wanted = Wanted.like(shown[0].checker, shown[1])
            assert wanted.is_in(record) and wanted.has_headline_of(record), record.folder
            kinds.add(shown[1].kind)
    assert "does not start again" in kinds


def test_the_causes_ids_and_groups_of_stored_runs(stores: Path) -> None:
    lines = []
    for folder in sorted(stores.glob("*/*")):
        lines += [str(folder.relative_to(stores)), *lines_of(folder)]
    golden.check("findings.txt", "".join(f"{line}\n" for line in lines))

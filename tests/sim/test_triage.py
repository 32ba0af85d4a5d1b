"""Tests findings and their acceptance with real causes: pairs of seeded bugs."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from dataclasses import replace
from functools import cache
from itertools import permutations
from pathlib import Path

import pytest

import harness
from harness.core import findings
from harness.core.plan import RunSpec
from harness.core.results import causes
from harness.core.run import RunRecord
from harness.debug.needed import find_needed
from harness.debug.shrink.shrink import first_failure
from harness.debug.wanted import wanted_of
from harness.reports import build
from harness.runs.execute import run_once, run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.runs.triage.steps import store_findings, triage
from harness.store import load_run
from harness.store.accepted import accepted_for
from harness.suite_results.accepted import FILE, Accepted
from harness.suite_results.new_entries import entries_for

pytestmark = pytest.mark.slow

SPEC = RunSpec(
    runtime="sim",
    nodes=3,
    workload="append",
    nemeses=("partition", "power"),
    intensity="brutal",
    time_limit_s=8.0,
    rate=60.0,
    seed=1,
    keep_going=True,
)
WRITTEN = Path(__file__).parents[1] / "stored" / "accepted-0.5.0"
"""What ``harness accept`` of 0.5.0 wrote for each bug, until a run with ``SPEC`` passed."""
BUGS = sorted(file.stem for file in WRITTEN.iterdir())
QUICK = {"early-ack", "row-cache"}

Runs = Callable[..., RunRecord]


def case(*bugs: str) -> object:
    return pytest.param(*bugs, marks=() if QUICK.issuperset(bugs) else pytest.mark.soak)


@pytest.fixture(scope="module")
def run(tmp_path_factory: pytest.TempPathFactory) -> Runs:
    @cache
    def make(*bugs: str) -> RunRecord:
        out = tmp_path_factory.mktemp("runs")
        return triage(run_quietly(prepare(replace(SPEC, bugs=bugs)), out))

    return lambda *bugs: make(*sorted(bugs))


def accepting(*records: RunRecord) -> Accepted:
    found = (defect for record in records for defect in record.ending.findings)
    return Accepted(tuple(entry for one in found for entry in entries_for("raft", one, [one], "x")))


def written(bug: str, folder: Path) -> Accepted:
    shutil.copyfile(WRITTEN / f"{bug}.toml", folder / FILE)
    return accepted_for(folder / "harness.toml")


def new_causes(record: RunRecord, accepted: Accepted) -> list[str]:
    found = triage(record, accepted).ending.findings
    return [defect.cause_id for defect in found if not defect.accepted]


@pytest.mark.parametrize("bug", [*map(case, BUGS)])
def test_old_and_new_entries_cover_their_own_bug(bug: str, run: Runs, tmp_path: Path) -> None:
    assert run(bug).ending.findings and not new_causes(run(bug), accepting(run(bug)))
    # This bug also skips the quorum of reads, which 0.5.0 did not report.
    hidden = [causes.OLD_LEADER] if bug == "dirty-read" else []
    assert new_causes(run(bug), written(bug, tmp_path)) == hidden


@pytest.mark.parametrize(("old", "new"), [case(*pair) for pair in permutations(BUGS, 2)])
def test_an_accepted_bug_hides_no_other(old: str, new: str, run: Runs, tmp_path: Path) -> None:
    both = run(old, new)
    has_acted = [*both.history.operations] != [*run(old).history.operations]
    assert bool(new_causes(both, accepting(run(old)))) == has_acted
    assert new_causes(both, written(old, tmp_path)) or not has_acted


def test_two_accepted_bugs_pass_together(run: Runs) -> None:
    accepted = accepting(run("early-ack"), run("row-cache"))
    assert not new_causes(run("early-ack", "row-cache"), accepted)


def test_views_and_shrinking_follow_the_worst_new_finding(run: Runs) -> None:
    both = run("early-ack", "row-cache")
    assert wanted_of(both).kind == findings.LOST_ELEMENT
    assert first_failure(both, wanted_of(both)).plan.spec.keep_going
    stored = load_run(store_findings(triage(both, accepting(run("early-ack")))).folder)
    report = build(stored)
    assert report.anomaly and report.anomaly.kind == findings.STALE_READ
    assert "returned old data" in report.headline and "right-result" in report.short_cause
    wanted = wanted_of(stored)
    assert wanted.kind == findings.STALE_READ
    assert wanted.is_in(run("row-cache")) and not wanted.is_in(run("early-ack"))
    assert triage(stored).ending == both.ending


def test_the_command_and_the_function_store_the_same_findings(tmp_path: Path) -> None:
    options = {"runtime": "sim", "nodes": 3, "bug": "early-ack", "workload": "set", "seed": 1}
    options |= {"nemesis": "partition:leader", "time_limit": 5, "rate": 30}
    record = run_once(prepare(spec_from(options)), tmp_path, find_needed, is_only=True)
    folder = harness.run(out=tmp_path, **options).folder
    assert folder and load_run(folder).ending.findings == record.ending.findings != ()


@pytest.mark.parametrize("nemesis", ["none", "kill:one", "kill:all"])
def test_no_loss_is_claimed_only_after_a_restart_of_all_nodes(nemesis: str, tmp_path: Path) -> None:
    spec = replace(SPEC, bugs=("local-read-follower",), nemeses=(nemesis,) * (nemesis != "none"))
    record = run_quietly(prepare(replace(spec, intensity="normal", time_limit_s=4.0)), tmp_path)
    assert "returned old data" in record.ending.sentence
    assert ("This run saw no loss" in record.ending.sentence) == (nemesis == "kill:all")

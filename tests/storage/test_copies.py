"""Counts the copies of writes on real nodes, and proves a loss."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

import harness
from harness.core import findings
from harness.core.results.outcome import RunOutcome
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.optional.crashes.copy_search import UNREPLICATED_ANSWER, UNSYNCED_ANSWER
from harness.runs.copies.trial import CHANGED, REFUSED, UNTRIED
from harness.store.load import load_run
from harness.traces.copies import copies_in_traces
from tests.cli.commands import need
from tests.programs import PROGRAMS
from tests.support.load import without_report

pytestmark = pytest.mark.netns

COUNT = {"nemesis": "none", "copies": "on", "time_limit": 1}


@without_report()
def run(out: Path, **options) -> RunRecord:
    need("netns")
    usual = {"runtime": "netns", "nodes": 3, "workload": "set", "seed": 1}
    return load_run(harness.run(out=out, **usual | options).folder)


def run_sets(out: Path, trait: str, **options) -> RunRecord:
    server = f"{sys.executable} -S {PROGRAMS / 'logged_sets.py'} {{data}} {trait} {{index}}"
    return run(out, server=server, client=f"{PROGRAMS / 'quorum_sets.py'}:Sets", **options)


@pytest.mark.soak
@pytest.mark.parametrize(("trait", "reason"), [("16-bit", REFUSED), ("short-row", CHANGED)])
def test_a_system_that_cannot_carry_marks_still_passes(trait, reason, tmp_path) -> None:
    record = run_sets(tmp_path, trait, **COUNT)
    assert record.ending.outcome is RunOutcome.PASSED
    assert record.copies.unseen in (reason, UNTRIED)  # A busy machine may end the trial early.
    assert "could not see the copies" in " ".join(record.ending.remarks)
    assert "Traceback" not in "".join(record.logs.values())


def test_a_log_that_is_never_synced_is_proven(tmp_path) -> None:
    record = run(tmp_path, bug="log-not-fsynced", nemesis="crash:copies")
    assert record.ending.outcome is RunOutcome.BROKEN
    assert record.crash.diagnosis == UNSYNCED_ANSWER
    assert record.copies.short == [*record.copies.writes.values()] != []
    assert "written but not synced on" in record.ending.cause.words


def kinds(record: RunRecord) -> set[str]:
    return {anomaly.kind for result in record.results for anomaly in result.anomalies}


@pytest.mark.soak
def test_a_write_that_the_last_node_brings_back_is_not_lost(tmp_path) -> None:
    record = run_sets(tmp_path, "first-syncs", nemesis="crash:copies")
    assert kinds(record) == {findings.STALE_READ}
    assert record.crash.diagnosis == UNSYNCED_ANSWER


@pytest.mark.soak
def test_a_violation_before_any_crash_is_not_blamed_on_the_search(tmp_path) -> None:
    record = run_sets(tmp_path, "drops-some", nemesis="crash:copies")
    assert record.ending.outcome is RunOutcome.BROKEN
    assert record.crash is None
    assert [one.cause_id for one in record.ending.findings] == [""]
    assert findings.LOST_ELEMENT in kinds(record)


@pytest.mark.soak
def test_an_unsynced_commit_record_is_named(tmp_path) -> None:
    record = run_sets(tmp_path, "late-commit", nemesis="crash:copies")
    assert findings.LOST_ELEMENT in kinds(record)
    assert not record.copies.short
    assert record.crash.diagnosis.is_tested
    assert "write length (20 bytes at 0)" in record.crash.diagnosis.words


@pytest.mark.soak
@pytest.mark.parametrize(
    ("trait", "crash"), [("late-index", "power loss"), ("starts-once", "kill")]
)
def test_a_node_that_does_not_start_is_a_violation(trait, crash, tmp_path) -> None:
    record = run_sets(tmp_path, trait, nemesis="crash:copies", recovery_timeout=3)
    assert record.ending.outcome is RunOutcome.BROKEN
    assert kinds(record) == {findings.DOES_NOT_START_AGAIN}
    assert crash in record.crash.diagnosis.title


@pytest.mark.soak  # The answer must overtake a slow sync.
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_follower_that_answers_before_its_sync_is_proven(seed, tmp_path) -> None:
    record = run_sets(tmp_path, "late-sync", nemesis="crash:copies", seed=seed)
    assert record.crash.diagnosis == UNSYNCED_ANSWER


@pytest.mark.soak
def test_an_early_answer_is_proven_and_replayed_with_its_marks(tmp_path) -> None:
    """No pause may cause an election. Otherwise the leader can miss its turn, or lose a write."""
    record = run(tmp_path, bug="early-ack", nemesis="crash:copies", election_timeout="600,900")
    assert record.crash.diagnosis == UNREPLICATED_ANSWER
    replay = [sys.executable, "-m", "harness", "replay", record.folder, "--out", tmp_path / "again"]
    assert subprocess.run(replay, check=False).returncode == 1
    assert load_run(tmp_path / "again" / "latest").ending.sentence == record.ending.sentence


@pytest.mark.soak
def test_writes_that_change_no_file_give_no_verdict(tmp_path) -> None:
    ending = run_sets(tmp_path, "in-memory", nemesis="crash:copies").ending
    assert ending.exit_code is ExitCode.INADEQUATE
    assert "the writes changed no file in the data folder" in ending.sentence


@pytest.mark.soak
def test_hidden_copies_are_no_violation(tmp_path) -> None:
    record = run_sets(tmp_path, "encoded", nemesis="crash:copies")
    assert record.ending.outcome is RunOutcome.PASSED
    assert record.copies.unseen


@pytest.mark.soak
def test_the_disks_agree_with_the_traces(tmp_path) -> None:
    options = {"copies": "on", "time_limit": 20, "intensity": "brutal", "nodes": 5}
    record = run(tmp_path, nemesis="kill,snapshot,membership", **options)
    disks, traces = record.copies, copies_in_traces(record)
    assert not (disks.short or traces.short or disks.doubtful)
    both = disks.writes.keys() & traces.writes.keys()
    assert len(both) > 100
    for index in both:
        seen, traced = disks.writes[index], traces.writes[index]
        # A trace has a sync just after the disk, and an answer just before the client.
        assert traced.durable <= seen.durable <= {copy.node for copy in traced.copies}

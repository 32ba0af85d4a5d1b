"""Tests complete runs on real nodes, with a correct cluster and with a seeded bug."""

from __future__ import annotations

import pytest

from harness.core.operations import Outcome
from harness.store.load import load_run
from tests.cli.commands import UNTIL_FOUND, harness, last_json, need
from tests.support.load import (
    are_conclusive,
    first_fault_until,
    first_fault_until_violation,
    without_live_check,
)

pytestmark = pytest.mark.parametrize(
    ("runtime", "firewall"),
    [
        pytest.param("docker", "iptables", marks=pytest.mark.docker),
        pytest.param("netns", "nft", marks=[pytest.mark.netns, pytest.mark.soak]),
    ],
)

FAULTS = "partition:reject,kill:leader,clock:jump,resources:io"


def test_the_correct_cluster_passes(runtime, firewall, tmp_path, monkeypatch) -> None:
    need(runtime)
    monkeypatch.setattr("harness.reports.terminal.plain.COUNTS_EVERY_NS", 10**9)
    with first_fault_until(are_conclusive):
        done = harness(
            *("run", "--runtime", runtime, "--firewall", firewall, "--nemesis", FAULTS),
            *("--nodes", "3", "--time-limit", "12", "--rate", "40", "--seed", "7", "--json"),
            cwd=tmp_path,
        )
    assert done.returncode == 0, done.stdout + done.stderr
    answer = last_json(done)
    assert answer["verdict"] == "valid" and answer["exit_code"] == 0 and answer["seed"] == 7
    assert answer["stats"]["faults"]["proven"] == answer["stats"]["faults"]["injected"] >= 4
    assert answer["noticed"] is None
    assert "seed 7" in done.stdout.splitlines()[0]
    # The live check searched during the run.
    assert "so far   no violation in " in done.stdout
    folder = tmp_path / "runs" / "latest"
    for name in ("plan.json", "history.jsonl", "faults.jsonl", "verdict.json", "report.html"):
        assert (folder / name).stat().st_size > 0, name
    assert 'failures="0"' in (folder / "junit.xml").read_text()
    for node in ("n1", "n2", "n3"):
        kept = {path.name for path in (folder / "nodes" / node).iterdir()}
        assert kept == {"log.txt", "log-times.txt", "trace.jsonl", "files.txt"}
    record = load_run(folder)
    assert {fault.kind for fault in record.faults} == {"partition", "kill", "clock", "resources"}
    assert all(fault.took_effect.holds and fault.healed.holds for fault in record.faults)
    again = harness("check", str(folder), cwd=tmp_path)
    assert again.returncode == 0, again.stdout + again.stderr


@pytest.mark.soak
def test_a_seeded_bug_ends_the_load_and_the_series_of_runs(runtime, firewall, tmp_path) -> None:
    """After the first run that finds the bug, no further run may start.

    The live check needs a stale read. With this bug, a node serves them as long as it is cut off.
    """
    need(runtime)
    with first_fault_until_violation():
        done = harness(
            *("run", "--runtime", runtime, "--firewall", firewall, "--nemesis", "partition:leader"),
            *("--nodes", "3", "--bug", "local-read-follower", *UNTIL_FOUND, "--test-count", "4"),
            *("--jobs", "1", "--seed", "0", "--json"),
            cwd=tmp_path,
        )
    assert done.returncode == 1, done.stdout + done.stderr
    assert "✕ BROKEN" in done.stdout and done.stdout.count("\nfolder ") == 1
    folder = tmp_path / "runs" / "latest"
    record = load_run(folder)
    (fault,) = record.faults
    assert fault.kind == "partition" and fault.undone
    noticed = record.noticed
    assert noticed is not None and noticed.stopped
    assert record.load_ns[1] < float(UNTIL_FOUND[1]) * 1e9
    assert 0 <= noticed.returned_ns <= noticed.noticed_ns <= record.load_ns[1]
    assert last_json(done)["noticed"]["operation"] == noticed.operation
    assert "The load was stopped early" in done.stdout
    # The check after the run finds the violation as well. It may name a worse read of the key.
    (judged,) = (item for item in record.results if item.checker == "linearizable")
    assert noticed.key in [anomaly.key for anomaly in judged.anomalies]
    # The stopped run is complete: the final reads were made.
    assert any(item.process >= 1_000_000 for item in record.history.operations)
    assert record.ending.adequacy.adequate
    page = (folder / "report.html").read_text()
    assert "BROKEN" in page and "local-read-follower" in page
    assert "<failure" in (folder / "junit.xml").read_text()
    for name in ("report.html", "junit.xml"):
        assert "The load was stopped early" in " ".join((folder / name).read_text().split()), name
    again = harness("check", str(folder), "--json", cwd=tmp_path)
    assert again.returncode == 1
    assert last_json(again)["checkers"]["linearizable"]["verdict"] == "invalid"
    # The history file alone is enough to find the violation.
    bare = harness(
        *("check", str(folder / "history.jsonl"), "--model", "cas-register", "--json"), cwd=tmp_path
    )
    assert bare.returncode == 1, bare.stdout + bare.stderr


@pytest.mark.soak
def test_writes_that_no_majority_had_are_lost_after_a_partition(runtime, firewall, tmp_path):
    """With this bug, a leader that is cut off acknowledges writes until its election time-out."""
    need(runtime)

    def both_sides_have_written(calls):
        additions = (call for call in calls if call.call.f == "add")
        return len({call.node for call in additions if call.outcome is Outcome.OK}) == 3

    with first_fault_until(both_sides_have_written), without_live_check():
        done = harness(
            *("run", "--runtime", runtime, "--firewall", firewall, "--nemesis", "partition:leader"),
            *("--nodes", "3", "--bug", "early-ack", "--workload", "set", "--keep-going"),
            *("--election-timeout=3000,4000", "--time-limit=4", "--rate=40", "--seed=1"),
            cwd=tmp_path,
        )
    assert done.returncode == 1, done.stdout + done.stderr
    record = load_run(tmp_path / "runs" / "latest")
    assert record.faults[0].proven
    assert "raft lost data" in record.ending.sentence

"""Tests the warning of a walk that may have caused no transfer of a snapshot."""

import pytest

from harness.nemesis.walk.snapshots import Snapshots


@pytest.mark.parametrize(
    ("line", "warns"),
    [
        ("saved snapshot at index 51", True),
        ("start to snapshot (applied: 51)", True),
        ("applying snapshot at index 7", False),
        ("got InstallSnapshot from n2", False),
        ("Snapshot received", False),
        ("doSendSnapshot to n2", False),
        ("raft_send_snapshot", False),
        ("resending snapshot", False),
        ("entry not found, sending snapshot", False),
        ("no snapshot present", True),
        ("snapshot absent", True),
        ("sentinel takes a snapshot", True),
        ("forgetting the old snapshot", True),
        ("no snapshot received", True),
        ("snapshot not sent", True),
    ],
)
def test_only_a_transfer_ends_the_warning(tmp_path, line, warns):
    (tmp_path / "log.txt").write_bytes(b"\xff\n" + line.encode())
    snapshots = Snapshots([tmp_path / "missing", tmp_path])
    snapshots.note_flood(60, 70)
    assert snapshots.was_sent() != warns and not snapshots.was_sent()
    assert bool(snapshots.advice()) == warns
    assert snapshots.flood_writes == (210 if warns else 60)


def test_floods_shrink_again_when_they_have_reached_their_limit_in_vain(tmp_path):
    snapshots = Snapshots([tmp_path], flood_writes=900)
    snapshots.note_flood(900, 500)
    assert not snapshots.was_sent() and snapshots.flood_writes == 60

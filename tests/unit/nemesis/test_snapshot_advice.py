"""Tests the warning of a walk that may have caused no transfer of a snapshot."""

import pytest
from harness.nemesis.walk.snapshot_advice import snapshot_advice


@pytest.mark.parametrize(
    ("line", "warns"),
    [
        ("saved snapshot at index 51", True),
        ("start to snapshot (applied: 51)", True),
        ("applying snapshot at index 7", False),
        ("got InstallSnapshot from n2", False),
        ("Snapshot received", False),
    ],
)
def test_only_a_transfer_ends_the_warning(tmp_path, line, warns):
    (tmp_path / "log.txt").write_bytes(b"\xff\n" + line.encode())
    assert bool(snapshot_advice([tmp_path / "missing", tmp_path], 60)) == warns

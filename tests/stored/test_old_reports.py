"""Tests that the reports of the releases without seals can still be replaced.

The archive has what ``harness suite`` of each release, and ``harness zoo`` of the first and the
last one, wrote for the seeded bug ``early-ack``.
"""

from __future__ import annotations

import tarfile
from pathlib import Path

from harness.core.outputs import REPORT, may_replace

ARCHIVE = Path(__file__).with_name("reports") / "without-seals.tar.xz"


def test_the_reports_of_each_release_can_be_replaced(tmp_path: Path) -> None:
    with tarfile.open(ARCHIVE) as archive:
        for member in archive:
            (tmp_path / member.name).write_bytes(archive.extractfile(member).read())
    paths = [*tmp_path.iterdir()]
    assert {it.name[:5] for it in paths} == {f"0.{minor}.0" for minor in range(1, 9)}
    assert [it.name for it in paths if not may_replace(it, REPORT)] == []

"""Tests a run whose disk fills during the load."""

from __future__ import annotations

from pathlib import Path

import pytest

import harness
from harness.histories.jsonl import HistoryWriter


@pytest.mark.linux
def test_the_error_names_the_folder_and_is_no_crash(tmp_path, monkeypatch):
    monkeypatch.setattr(HistoryWriter, "write", lambda *_: Path("/dev/full").write_text("event"))
    with pytest.raises(harness.EnvironmentFailure) as raised:
        harness.run(runtime="sim", nemesis="none", time_limit=1, out=tmp_path)
    assert str(tmp_path) in str(raised.value)
    assert not [*tmp_path.rglob("crash.txt"), *tmp_path.rglob(".*")]

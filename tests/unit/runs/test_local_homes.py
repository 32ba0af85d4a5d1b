"""Tests the variable that moves the homes. The tests of the container cover the mount."""

from pathlib import Path

import pytest

from harness.core.errors import UsageError
from harness.runs.local_homes import VARIABLE, local_homes


def test_a_missing_folder_is_refused_only_where_it_is_needed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(VARIABLE, str(tmp_path / "missing"))
    with local_homes(tmp_path, "docker"):
        assert not tmp_path.is_mount()
    with pytest.raises(UsageError, match=VARIABLE), local_homes(tmp_path, "netns"):
        pass

"""Compose files and manifests that are nested too deeply get one clear line."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.core.errors import UsageError
from harness.core.util.depth import TOO_DEEP
from harness.runtime.docker import compose_config
from harness.runtime.remote.kubernetes.manifest_file import Manifest


@pytest.mark.parametrize("depth", [150, 5000])
def test_deep_files_are_refused(tmp_path: Path, monkeypatch, depth: int) -> None:
    file = tmp_path / "deep.yml"
    file.write_text('{"kind": "Pod", "x": ' + "[\n" * depth + "]" * depth + "}")
    monkeypatch.setattr(compose_config, "command", lambda: ["sh", "-c", 'cat "$2"', "compose"])
    with pytest.raises(UsageError, match=TOO_DEEP):
        compose_config.read(str(file))
    with pytest.raises(UsageError, match=TOO_DEEP):
        Manifest.read(path=str(file), kubectl=Mock(run=Mock(return_value=file.read_bytes())))

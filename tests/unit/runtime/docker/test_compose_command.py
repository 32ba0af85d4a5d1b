"""Tests the search for the Compose command."""

from __future__ import annotations

import pytest

from harness.core.errors import EnvironmentFailure
from harness.runtime.docker.compose_config import _find_command


def install(folder, name, script):
    (folder / name).write_text(f"#!/bin/sh\n{script}\n")
    (folder / name).chmod(0o755)


def test_a_broken_command_is_not_called_missing(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(EnvironmentFailure, match="no Compose command"):
        _find_command()
    install(tmp_path, "docker", "echo exec format error >&2; exit 1")
    with pytest.raises(EnvironmentFailure, match=r"does not work \(exec format error\): install"):
        _find_command()
    install(tmp_path, "docker-compose", "echo No module named distutils >&2; exit 1")
    with pytest.raises(EnvironmentFailure, match="does not work: No module named distutils"):
        _find_command()
    install(tmp_path, "docker-compose", "exit 0")
    assert _find_command() == ("docker-compose",)
    install(tmp_path, "docker", "exit 0")
    assert _find_command() == ("docker", "compose")

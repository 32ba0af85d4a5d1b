"""Tests ``harness get`` with the real conda-forge."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.cli.commands import harness_process
from tests.conftest import unavailable

pytestmark = [pytest.mark.systems, pytest.mark.soak]


def test_a_program_from_conda_forge_runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if not any(map(shutil.which, ("micromamba", "mamba", "conda"))):
        unavailable("no micromamba, mamba or conda")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    done = harness_process("get", "conda:valkey-server@9", "conda:valkey-server@0.1", cwd=tmp_path)
    server = Path(done.stdout.strip(), "bin", "valkey-server")
    assert " v=9." in subprocess.check_output([server, "--version"], text=True)
    (line,) = done.stderr.splitlines()
    assert "conda-forge has no valkey-server 0.1" in line

"""Tests when the Makefile builds the compiled core."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest


@pytest.mark.parametrize(
    ("cargo", "ci", "builds"),
    [("exit 1", "", False), ("exit 1", "true", True), ("echo cargo 1.83", "", True)],
)
def test_only_ci_may_download_rust(tmp_path, cargo, ci, builds):
    (tmp_path / "cargo").write_text(f"#!/bin/sh\n{cargo}\n")
    (tmp_path / "cargo").chmod(0o755)
    commands = subprocess.check_output(
        ["make", "--dry-run", f"VENV={tmp_path}", f"{tmp_path}/.installed-dev"],
        cwd=Path(__file__).parents[2],
        env={"PATH": f"{tmp_path}:{os.environ['PATH']}", "CI": ci},
        text=True,
    )
    assert ("./native" in commands) == builds
    assert ("make native" in commands) != builds

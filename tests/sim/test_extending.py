"""Tests that the extensions in docs/extending.md work exactly as the page shows them."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from tests.cli.commands import ROOT, harness_process
from tests.doc_pages import BLOCK

pytestmark = pytest.mark.slow

PAGE = (ROOT / "docs" / "extending.md").read_text()


def blocks(title: str) -> list[str]:
    """Returns the code blocks of a section of the page."""
    (section,) = re.findall(rf"^## {title}\n(.*?)(?=^## |\Z)", PAGE, re.MULTILINE | re.DOTALL)
    return [code for _, code in BLOCK.findall(section)]


def test_a_nemesis(tmp_path: Path) -> None:
    python, commands = blocks("A nemesis")
    (tmp_path / "stutter.py").write_text(python)
    command = commands.splitlines()[0].split()[1:]
    done = harness_process(*command, "--seed", "1", "--time-limit", "20", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    (faults,) = (tmp_path / "runs").glob("*/*/faults.jsonl")
    ended = [json.loads(line)["record"] for line in faults.read_text().splitlines()][1::2]
    assert ended and all(it["bit"]["words"].startswith("stood still ") for it in ended)
    assert all(it["healed"]["words"] == "all continue" for it in ended)
    report = next((tmp_path / "runs").glob("*/*/report.html")).read_text()
    assert 'class="tint process"' in report


def test_a_workload_and_its_checker(tmp_path: Path) -> None:
    python, commands = blocks("A workload and its checker")
    (tmp_path / "seats.py").write_text(python)
    for command, code, words in zip(
        commands.splitlines(), (0, 1), ("seats were sold", "was sold to process"), strict=True
    ):
        done = harness_process(*command.split()[1:], cwd=tmp_path)
        assert done.returncode == code, done.stdout + done.stderr
        assert words in " ".join(done.stdout.split())

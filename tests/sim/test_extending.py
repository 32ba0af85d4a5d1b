"""Tests that a nemesis, a workload and a checker work as docs/extending.md says."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from tests.cli.commands import ROOT, harness, harness_process
from tests.support.doc_pages import BLOCK

pytestmark = pytest.mark.slow

PAGE = (ROOT / "docs" / "extending.md").read_text()


def blocks(title: str) -> list[str]:
    """Returns the code blocks of a section of the page."""
    (section,) = re.findall(rf"^## {title}\n(.*?)(?=^## |\Z)", PAGE, re.MULTILINE | re.DOTALL)
    return [code for _, code in BLOCK.findall(section)]


@pytest.mark.soak
def test_a_nemesis(tmp_path: Path) -> None:
    assert harness("new", "nemesis", "stutter", cwd=tmp_path).returncode == 0
    shown, _ = blocks("A nemesis")
    command = shown.split()[1:]
    small = "--seed=1", "--time-limit=5", "--nodes=3", "--rate=20"
    done = harness_process(*command, *small, cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    (faults,) = (tmp_path / "runs").glob("*/*/faults.jsonl")
    ended = [json.loads(line)["record"] for line in faults.read_text().splitlines()][1::2]
    assert ended and all(it["took_effect"]["words"].endswith(" pauses") for it in ended)
    assert all(it["healed"]["words"] == "all run" for it in ended)
    report = next((tmp_path / "runs").glob("*/*/report.html")).read_text()
    assert 'class="tint process"' in report
    (more,) = re.findall(r"Add `(--bug .*?)`", PAGE)
    found = harness_process(*command, *more.split(), cwd=tmp_path)
    assert found.returncode == 1 and "raft returned old data" in found.stdout


@pytest.mark.soak
def test_a_workload_and_its_checker(tmp_path: Path) -> None:
    run = ["run", "--plugin", str(Path(__file__).with_name("seats.py")), "--workload", "seats"]
    run += ["--runtime", "sim", "--nemesis", "partition", "--seed", "1", "--time-limit", "10"]
    bug = ("--nodes", "3", "--bug", "quorum-off-by-one")
    for options, code, words in (((), 0, "seats were sold"), (bug, 1, "was sold to process")):
        done = harness_process(*run, *options, cwd=tmp_path)
        assert done.returncode == code, done.stdout + done.stderr
        assert words in " ".join(done.stdout.split())

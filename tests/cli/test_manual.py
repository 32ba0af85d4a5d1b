"""Runs the commands of the README and of the guides as a reader would."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cli.commands import ROOT, harness, need
from tests.unit.test_docs import BLOCK, PAGES

pytestmark = pytest.mark.soak

SHELL = """
trap 'echo "failed with $?: $BASH_COMMAND"' ERR
make() { command make "$@" "ARGS=$([ "$1" != test ] || echo tests/unit/test_compatibility.py)"; }
"""
"""Reports each command that fails, and limits the tests of ``make test`` to one file."""


@pytest.mark.netns
@pytest.mark.timeout(1800)
def test_with_netns_the_commands_of_the_readme_work_in_a_fresh_clone(tmp_path: Path) -> None:
    need("netns")
    subprocess.run(["git", "clone", "--quiet", ROOT, tmp_path], check=True)
    found = BLOCK.findall((tmp_path / "README.md").read_text())
    script = SHELL + "".join(code for language, code in found if language == "sh")
    ours = ("PYTHON", "PYTEST", "MAKE", "VIRTUAL_ENV", "VENV")
    fresh = {name: it for name, it in os.environ.items() if not name.startswith(ours)}
    fresh["PATH"] = ":".join(it for it in os.get_exec_path() if Path(it) != Path(sys.prefix, "bin"))
    done = subprocess.run(
        ["bash", "-c", script], cwd=tmp_path, env=fresh, capture_output=True, text=True, check=False
    )
    output = done.stdout + done.stderr
    assert re.findall(r"(?m)^failed with (\d+: \w+ \w+)", output) == ["1: harness run"], output
    assert re.findall(r"([A-Z]+) +\(exit code", output) == ["PASSED", "BROKEN", "PASSED"], output
    assert "store lost data" in output


@pytest.mark.parametrize(
    "name", ["clients", "workloads", "verdicts", "transactions", "debugging", "extending"]
)
def test_a_guide_opens_with_a_command_and_its_output(name: str, tmp_path: Path) -> None:
    (_, commands), (_, shown), *_ = BLOCK.findall(PAGES[f"{name}.md"].read_text())
    *_, last = (harness(*shlex.split(it)[1:], cwd=tmp_path) for it in commands.splitlines())
    for part in shown.split("…"):
        assert " ".join(part.split()) in " ".join(last.stdout.split())

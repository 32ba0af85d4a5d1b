"""Tests ``harness accept`` with the commands that read its file, on the simulated Raft."""

from __future__ import annotations

import re
import shlex
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest

from harness.suite_results.accepted import FILE
from tests.cli.commands import harness, last_json, run_pytest

pytestmark = pytest.mark.slow

CONFIG = """
[target]
nodes = 3
[run]
runtime = "sim"
workload = "set"
nemesis = "none"
time-limit = "1s"
rate = 50
bug = "early-ack"
"""
TESTS = """
import pytest

@pytest.mark.nemesis("none", seed=1, seeds=2)
def test_known(cluster):
    assert cluster.run().passed and len(cluster.results) == 2

@pytest.mark.nemesis("none", seed=1)
def test_own_assertion(cluster):
    assert not cluster.run().findings
"""


def accept_as_offered(folder: Path, *command: str) -> str:
    """Runs a command that fails, and then the one that its last screen offers. Returns the id."""
    (folder / "harness.toml").write_text(CONFIG)
    red = harness(*command, cwd=folder)
    assert red.returncode == 1, red.stdout + red.stderr
    offered = shlex.split(re.findall(r"Accept it +harness (.*)", red.stdout)[0])
    assert harness(*offered[:2], cwd=folder).returncode == 2
    assert harness(*offered[:-1], "<b>ticket 7", cwd=folder).returncode == 0
    return offered[1]


def test_a_run_goes_from_red_to_green_and_reports_the_fix(tmp_path: Path) -> None:
    name = accept_as_offered(tmp_path, "run", "--seed=1")
    before = (tmp_path / FILE).read_text()
    assert harness("accept", name, cwd=tmp_path).returncode == 0
    wrong = harness("accept", "0000000", "--reason=x", cwd=tmp_path)
    assert wrong.returncode == 2 and name in wrong.stderr
    unseen = harness("accept", name, "--faults=kill", cwd=tmp_path)
    assert unseen.returncode == 2 and "No such fault came before" in unseen.stderr
    assert (tmp_path / FILE).read_text() == before
    for command in ("run --seed=2", "check runs/latest", "replay runs/latest"):
        green = harness(*command.split(), cwd=tmp_path)
        assert green.returncode == 0, green.stdout + green.stderr
        assert "✓ ACCEPTED" in green.stdout and "BROKEN" not in green.stdout
    many = last_json(
        harness("run", "--seed=3", "--test-count=2", "--jobs=1", "--json", cwd=tmp_path)
    )
    assert (many["exit_code"], many["seeds"]) == (0, {"accepted": [3, 4]})
    (tmp_path / "harness.toml").write_text(CONFIG.replace('bug = "early-ack"', ""))
    fixed = harness("run", "--seed=1", "--json", cwd=tmp_path)
    assert last_json(fixed)["absent"] == [name] and "did not show" in " ".join(fixed.stdout.split())


def test_a_suite_goes_from_red_to_green(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    suite = "suite", "--test-count=1", "--jobs=1"
    name = accept_as_offered(tmp_path, *suite, "--seed=1")
    summary = tmp_path / "summary.md"
    github = {"GITHUB_ACTIONS": "true", "GITHUB_STEP_SUMMARY": str(summary)}
    monkeypatch.setattr("tests.cli.commands.environment", lambda: github)
    green = harness(*suite, "--seed=2", "--json", cwd=tmp_path)
    assert green.returncode == 0, green.stdout + green.stderr
    assert [one["id"] for one in last_json(green)["accepted"]] == [name]
    assert re.findall(r"^::\w+", green.stdout, re.MULTILINE) == ["::notice"]
    assert r"\<b\>ticket 7" in summary.read_text()
    assert "&lt;b&gt;ticket 7" in (tmp_path / "runs/index.html").read_text()
    cases = ET.parse(tmp_path / "runs/junit.xml").getroot()[0]
    assert [cases.get(key) for key in ("failures", "errors", "skipped")] == ["0", "0", "1"]
    (tmp_path / "harness.toml").write_text(CONFIG.replace('bug = "early-ack"', ""))
    (tmp_path / FILE).rename(tmp_path / "aside")
    assert "no longer accepted" in harness("suite", "--resume", cwd=tmp_path).stderr
    (tmp_path / "aside").rename(tmp_path / FILE)
    fixed = harness(*suite, "--seed=1", cwd=tmp_path)
    assert fixed.returncode == 0 and "did not show in 1 conclusive run" in fixed.stdout


@pytest.mark.soak
def test_pytest_expects_the_failure_but_not_that_of_an_assertion(tmp_path: Path) -> None:
    name = accept_as_offered(tmp_path, "run", "--seed=1")
    (tmp_path / "test_known.py").write_text(TESTS)
    done = run_pytest(tmp_path, "-rx")
    assert "1 failed, 1 xfailed" in done.stdout and f"Accepted finding {name}" in done.stdout
    (tmp_path / "harness.toml").write_text(CONFIG.replace('bug = "early-ack"', ""))
    done = run_pytest(tmp_path)
    assert "2 passed" in done.stdout and f"{name} did not show in these tests" in done.stdout

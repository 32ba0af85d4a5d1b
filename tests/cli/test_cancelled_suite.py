"""Tests that a suite keeps its findings, wherever the signal of a cancelled job meets it."""

from __future__ import annotations

import signal
import xml.etree.ElementTree as ET
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from harness import reports
from harness.series import life_cycle, suite_outputs
from harness.series.executors.worker_pool import InProcess
from harness.series.small_runs import SmallRuns
from tests.cli import commands
from tests.cli.commands import harness, until
from tests.support.marks import every

pytestmark = pytest.mark.slow

BROKEN = """
[target]
nodes = 3
[run]
runtime = "sim"
time-limit = "1s"
nemesis = "none"
bug = ["early-ack"]
[suite]
test-count = 1
seed = 3
jobs = 1
"""


@pytest.fixture
def summary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The summary of a job that has a suite with one finding."""
    (tmp_path / "harness.toml").write_text(BROKEN)
    summary = tmp_path / "summary.md"
    variables = {"GITHUB_ACTIONS": "true", "GITHUB_STEP_SUMMARY": str(summary)}
    environment = commands.environment() | variables
    monkeypatch.setattr(commands, "environment", lambda: environment)
    return summary


def cancelled(function: Callable[..., Any]) -> Callable[..., Any]:
    """A function that gets SIGTERM as it begins. Tests in the background may ignore SIGINT."""

    def call(*given: Any, **named: Any) -> Any:
        signal.raise_signal(signal.SIGTERM)
        return function(*given, **named)

    return call


def has_finding(summary: Path) -> bool:
    return summary.exists() and "before a majority had it" in summary.read_text()


def assert_finding_is_kept(summary: Path) -> None:
    done = harness("suite", cwd=summary.parent)
    assert done.returncode == 1, done.stdout + done.stderr
    assert done.stdout.count("::error ") == 1
    assert has_finding(summary)
    out = summary.parent / "runs"
    assert ET.parse(out / "junit.xml").find(".//failure") is not None
    assert (out / "index.html").exists() and [*out.glob("*/*/report.html")]


@pytest.mark.parametrize(
    ("owner", "name"),
    every(
        2,
        [
            (reports, "write_if_possible"),
            (SmallRuns, "make"),
            (life_cycle, "note_suite"),
            (suite_outputs, "write_index"),
        ],
    ),
    ids=["report of the run", "reduction", "rates", "files of the suite"],
)
def test_a_signal_costs_no_finding(summary, monkeypatch, owner, name) -> None:
    monkeypatch.setattr(owner, name, cancelled(getattr(owner, name)))
    assert_finding_is_kept(summary)


def test_the_findings_do_not_wait_for_the_removal_of_nodes(summary, monkeypatch) -> None:
    def close(_: InProcess) -> tuple[()]:
        try:
            signal.raise_signal(signal.SIGTERM)
        finally:
            until(lambda: has_finding(summary), 60, "the summary is written")
            assert ET.parse(summary.parent / "runs/junit.xml").find(".//failure") is not None
        return ()

    monkeypatch.setattr(InProcess, "close", close)
    assert_finding_is_kept(summary)
    assert summary.read_text().count("\n### ") == 1


def test_a_second_signal_costs_no_finding(summary, monkeypatch) -> None:
    monkeypatch.setattr(InProcess, "close", cancelled(InProcess.close))
    monkeypatch.setattr(SmallRuns, "make", cancelled(SmallRuns.make))
    monkeypatch.setattr(life_cycle, "note_suite", cancelled(life_cycle.note_suite))
    assert_finding_is_kept(summary)

"""Tests the program that prints the isolation levels of a suite as a table."""

from __future__ import annotations

from pathlib import Path

import pytest

import isolation_table
from tests.cli.commands import harness

pytestmark = pytest.mark.slow

SUITE = """
[run]
runtime = "sim"
workload = "list-append"
time-limit = "3s"
promise = "serializable"

[suite]
seed = 1
test-count = 1
targets = [{ target.name = "raft", run.bug = "%s" }]
nemeses = ["none", "partition"]
"""


@pytest.mark.soak
@pytest.mark.parametrize(
    ("bug", "cell"),
    [("", "✓ strict serializable |"), ("reads-unchecked", "**✕** snapshot isolation")],
)
def test_a_cell_has_the_level_that_was_kept_and_its_command(
    bug: str,
    cell: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    suite = tmp_path / "suite.toml"
    suite.write_text(SUITE.replace(', "partition"', "") % bug)
    harness("suite", str(suite), cwd=tmp_path)
    suite.write_text(SUITE % bug)
    monkeypatch.setattr(isolation_table, "SUITE", suite)
    isolation_table.main(tmp_path / "runs")
    lines = capsys.readouterr().out.splitlines()
    (row,) = (it for it in lines if it.startswith("| 1 "))
    assert row.startswith(f"| 1 | reference cluster | – | {cell}")
    assert row.endswith(" | *not measured* |")
    command = next(it for it in lines if it.startswith("    harness run "))
    assert harness(*command.split()[1:], cwd=tmp_path).returncode == bool(bug)

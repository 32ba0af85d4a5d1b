"""Tests the program that writes the results of a suite into track-record/isolation.md."""

from __future__ import annotations

from pathlib import Path

import pytest

import isolation_table
from harness.runs.plan.config import combinations
from tests.cli.commands import ROOT, harness

pytestmark = pytest.mark.slow

SUITE = """
[run]
runtime = "sim"
workload = "list-append"
time-limit = "3s"
promise = "serializable"

[suite]
seed = 1
seeds = 1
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
    suite, page = tmp_path / "suite.toml", tmp_path / "page.md"
    suite.write_text(SUITE.replace(', "partition"', "") % bug)
    harness("suite", str(suite), cwd=tmp_path)
    suite.write_text(SUITE % bug)
    page.write_text("<!-- table -->\nold\n<!-- end -->\nkept\n")
    monkeypatch.setattr(isolation_table, "SUITE", suite)
    monkeypatch.setattr(isolation_table, "PAGE", page)
    isolation_table.main(tmp_path / "runs")
    lines = page.read_text().splitlines()
    (row,) = (it for it in lines if it.startswith("| 1 "))
    assert row.startswith(f"| 1 | reference cluster | – | {cell}")
    assert row.endswith(" | *not measured* |")
    assert "kept" in lines and "old" not in lines
    printed = capsys.readouterr().out.splitlines()
    command = next(it for it in printed if it.startswith("    harness run "))
    assert harness(*command.split()[1:], cwd=tmp_path).returncode == bool(bug)


def test_the_page_has_a_measured_row_for_each_row_of_the_suite() -> None:
    page = (ROOT / isolation_table.PAGE).read_text()
    rows = dict.fromkeys(
        isolation_table.described(it) for it, _ in combinations(ROOT / isolation_table.SUITE)
    )
    for number, (database, asked) in enumerate(rows, 1):
        assert f"| {number} | {database} | {asked} |" in page
    assert "*not measured*" not in page

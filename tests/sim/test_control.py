"""Tests that no check reports a violation of the correct server, whatever the faults."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.cli.commands import harness


@pytest.mark.soak
@pytest.mark.parametrize(
    ("nemesis", "first", "count"),
    [
        # Seed 4 pauses a node while it starts.
        ("partition,kill,pause", 3, 10),
        ("partition,kill,pause,clock,slow,loss", 40, 10),
    ],
)
def test_no_violation_is_found_where_there_is_none(
    nemesis: str, first: int, count: int, tmp_path: Path
) -> None:
    options = f"--runtime sim --nemesis {nemesis} --time-limit 20 --rate 100 --seed {first}"
    options += f" --test-count {count} --keep-going"
    done = harness("run", *options.split(), "--out", str(tmp_path), cwd=tmp_path)
    assert done.returncode in (0, 4), done.stdout + done.stderr
    verdicts = [json.loads(path.read_text()) for path in tmp_path.rglob("verdict.json")]
    assert len(verdicts) == count
    for verdict in verdicts:
        assert all(result["verdict"] == "valid" for result in verdict["results"]), verdict

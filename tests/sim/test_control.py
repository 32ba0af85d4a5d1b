"""Tests that no check reports a violation of the correct server, whatever the faults."""

from __future__ import annotations

from pathlib import Path

import pytest

import harness
from harness.core.verdict import ExitCode, Verdict

SEEDS = {
    "partition,kill,pause": range(3, 13),  # Seed 4 pauses a node while it starts.
    "partition,kill,pause,clock,slow,loss": range(40, 50),
}


@pytest.mark.soak
@pytest.mark.parametrize(
    ("nemesis", "seed"), [(nemesis, seed) for nemesis, seeds in SEEDS.items() for seed in seeds]
)
def test_no_violation_is_found_where_there_is_none(nemesis: str, seed: int, tmp_path: Path) -> None:
    run = harness.run(runtime="sim", nemesis=nemesis, time_limit=20, seed=seed, out=tmp_path)
    assert run.ending.exit_code in (ExitCode.VALID, ExitCode.INADEQUATE), run.ending.sentence
    assert {result.verdict for result in run.results} == {Verdict.VALID}

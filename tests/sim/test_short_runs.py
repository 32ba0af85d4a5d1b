"""Tests that short runs reach a verdict, and show bugs to clients."""

from __future__ import annotations

from pathlib import Path

import pytest

import harness
from tests.support.marks import in_soak

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("load_s", [4, in_soak(5)])
def test_a_short_run_with_kills_passes(load_s: int, tmp_path: Path) -> None:
    result = harness.run(runtime="sim", nemesis="kill", time_limit=load_s, seed=1, out=tmp_path)
    assert result.ending.word == "valid"
    assert result.ending.adequacy.figures["ok_during"] >= 100


@pytest.mark.soak
def test_clients_see_a_quorum_that_is_too_small(tmp_path: Path) -> None:
    result = harness.run(
        runtime="sim",
        nemesis="partition,kill",
        bug="quorum-off-by-one",
        time_limit=10,
        seed=1,
        out=tmp_path,
    )
    assert "linearizable" in {it.checker for it in result.results if it.anomalies}

"""Tests ``awkward-clients`` on a server that may execute half a request."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

import harness
from harness.core.outcome import RunOutcome
from tests.cli.commands import attempts, need
from tests.custom import line_server

pytestmark = pytest.mark.netns


@pytest.mark.parametrize("bug", ["half-requests", pytest.param("none", marks=pytest.mark.soak)])
def test_only_a_server_that_executes_half_a_request_fails(tmp_path: Path, bug: str) -> None:
    need("netns")
    for seed in attempts(range(1, 5), "the run found no violation"):
        result = harness.run(
            client=line_server.Client,
            server=f"{sys.executable} {line_server.__file__} {bug}",
            nemesis="awkward-clients:disconnect",
            workload="set",
            nodes=1,
            concurrency=20,
            rate=200,
            time_limit=4 * seed,
            seed=seed,
            out=tmp_path,
        )
        outcome = result.ending.outcome
        if bug == "none" or outcome is RunOutcome.BROKEN:
            break
    assert outcome is (RunOutcome.PASSED if bug == "none" else RunOutcome.BROKEN)

"""Tests ``awkward-clients`` on a server that may execute half a request."""

from __future__ import annotations

import sys

import pytest

import harness
from harness.core.results.outcome import RunOutcome
from tests.cli.commands import need
from tests.programs import line_server
from tests.support.load import (
    are_conclusive,
    first_fault_until,
    without_report,
)
from tests.support.marks import in_soak

pytestmark = pytest.mark.netns


def show_half_an_element(calls) -> bool:
    sets = (call.result for call in calls if call.call.f == "read" and call.result)
    return any(min(elements) < 0 for elements in sets)


@pytest.mark.parametrize(
    ("bug", "is_enough", "outcome"),
    [
        ("half-requests", show_half_an_element, RunOutcome.BROKEN),
        in_soak("none", are_conclusive, RunOutcome.PASSED),
    ],
)
def test_only_a_server_that_executes_half_a_request_fails(tmp_path, bug, is_enough, outcome):
    need("netns")
    with first_fault_until(is_enough), without_report():
        result = harness.run(
            client=line_server.Client,
            server=f"{sys.executable} {line_server.__file__} {bug}",
            nemesis="awkward-clients:disconnect",
            workload="set",
            nodes=1,
            concurrency=20,
            rate=200,
            time_limit=4,
            seed=1,
            out=tmp_path,
        )
    assert result.ending.outcome is outcome, result.story

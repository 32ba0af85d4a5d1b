"""Tests that the options of all known bugs are valid."""

from __future__ import annotations

import pytest

from harness.runs.plan.schedule import make_nemeses, make_schedule
from harness.runs.plan.system import System
from harness.runs.plan.workload import make_workload
from harness.series.known_bugs import KNOWN_BUGS, KnownBug


@pytest.mark.parametrize("bug", KNOWN_BUGS, ids=lambda it: it.name)
def test_the_run_with_the_bug_and_the_control_can_be_planned(bug: KnownBug) -> None:
    assert bug.shown != bug.control
    for spec in (bug.shown, bug.control):
        system = System(spec)
        system.require_functions(make_workload(spec, system.target))
        assert bool(make_schedule(spec, make_nemeses(spec.nemeses))) is bool(spec.nemeses)

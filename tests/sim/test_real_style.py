"""Seeded runs in which the engine works as on real nodes."""

from dataclasses import replace

import pytest

from harness.engine.style import Style
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from tests.support.marks import in_soak


def run(out, **options):
    usual = {"runtime": "sim", "nodes": 3, "rate": 30, "seed": 1, "time_limit": 12}
    prepared = prepare(spec_from(usual | options))
    plan = replace(prepared.plan, adapts=True)
    return run_quietly(replace(prepared, plan=plan, own_style=Style(real_time=False)), out)


@pytest.mark.parametrize("workload", [in_soak("register"), "set", in_soak("list-append")])
def test_the_correct_raft_passes(tmp_path, workload):
    record = run(tmp_path, workload=workload, nemesis="partition,kill,pause")
    assert record.ending.word == "valid"
    assert {it.node for it in record.history.operations if it.final} == {*record.plan.nodes}


@pytest.mark.slow
def test_a_violation_is_found_and_repeats_exactly(tmp_path):
    stale = {"bug": "local-read-leader", "nemesis": "partition:leader", "time_limit": 5}
    first, second = (run(tmp_path / it, **stale) for it in "ab")
    assert first.ending.word == "invalid"
    assert first.history.operations == second.history.operations

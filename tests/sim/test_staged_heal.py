"""Partitions as on real nodes: how they heal, and how many faults ``all`` needs."""

from dataclasses import replace

import pytest

from harness.core.faults import Effect
from harness.core.protocols import FaultContext
from harness.core.results.outcome import RunOutcome
from harness.runs.judge.adequacy import adequacy
from tests.sim.outside import hide_internals, run


@pytest.fixture(autouse=True)
def from_outside(monkeypatch):
    hide_internals(monkeypatch)


@pytest.mark.parametrize("is_reported", [True, False])
def test_the_old_leader_reaches_the_new_one_last(tmp_path, monkeypatch, is_reported):
    leaders, ask = [], FaultContext.leader

    async def leader(context, *limit):
        leaders.append(await ask(context, *limit))
        return leaders[-1] if is_reported else leaders[0]

    monkeypatch.setattr(FaultContext, "leader", leader)
    record = run(tmp_path, nemesis="partition:leader", nodes=5, time_limit=6, rate=20)
    (fault,) = record.faults
    whole, rest = fault.spans(Effect.CUT)
    old, new = leaders
    assert (len(whole.links), {*rest.links}) == (8, {(old, new), (new, old)})
    changes = [call for call in record.history.operations if call.call.function.changes]
    assert sum(call.node == old and rest.overlaps(call.start, call.start) for call in changes) >= 3
    assert record.ending.outcome is RunOutcome.PASSED


def test_a_partition_without_a_majority_heals_at_once(tmp_path):
    (fault,) = run(tmp_path, nemesis="partition:all", time_limit=5, rate=20).faults
    assert len(fault.spans(Effect.CUT)) == 1


def test_all_is_inconclusive_after_too_few_faults(tmp_path):
    record = run(tmp_path, nemesis="all", time_limit=14, rate=20, nodes=3)

    def is_adequate(faults, seconds):
        plan = replace(record.plan, spec=replace(record.plan.spec, time_limit_s=seconds))
        return adequacy(replace(record, plan=plan, faults=record.faults[:faults])).adequate

    assert [is_adequate(faults, 14) for faults in (1, 2, 3)] == [False, True, True]
    assert [is_adequate(faults, 25) for faults in (1, 2, 3)] == [False, False, True]

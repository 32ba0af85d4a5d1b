"""Tests how faults wait for failovers. The runs are simulated, but adapt as on real nodes."""

from __future__ import annotations

from dataclasses import replace
from itertools import pairwise

import pytest

from harness import reports
from harness.core.events import Noted, RunEvent
from harness.core.operations import Outcome
from harness.core.units import SECOND
from harness.engine.faults.failovers import FAILOVER, HOLD_NS
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import plan_of, prepare, prepare_again
from tests.support.marks import every

pytestmark = pytest.mark.slow

SLOW = (5000, 6000)


def prepared(**options):
    usual = {"runtime": "sim", "nodes": 3, "rate": 15, "operation_timeout": 1, "seed": 1}
    return prepare(spec_from({**usual, **options}))


def run(out, *, adapts=True, **options):
    """Returns the record of a run, and the notes that it printed."""
    events: list[RunEvent] = []
    plan = replace(prepared(**options).plan, adapts=adapts)
    record = run_quietly(prepare_again(plan), out, events.append)
    return record, " ".join(it.words for it in events if isinstance(it, Noted))


def writes_during(record, fault):
    return [
        it
        for it in record.history.operations
        if it.call.f != "read"
        and it.outcome is Outcome.OK
        and fault.began_ns < it.start < it.end < fault.healing_ns
    ]


@pytest.mark.parametrize("nemesis", every(3, ["kill:leader", "partition:leader", "pause:leader"]))
def test_a_fault_lasts_until_the_new_leader_has_accepted_writes(tmp_path, nemesis):
    options = {"nemesis": nemesis, "election_timeout": SLOW, "time_limit": 9}
    fixed, _ = run(tmp_path, adapts=False, **options)
    assert not writes_during(fixed, fixed.faults[0])
    record, notes = run(tmp_path, **options)
    assert record.ending.word == "valid"
    fault = record.faults[0]
    assert len(writes_during(record, fault)) > 3
    assert 4900 < fault.resolved[FAILOVER] < 9000
    assert fault.healing_ns - fault.began_ns >= fault.resolved[FAILOVER] * 10**6 + HOLD_NS
    assert "The failover took" in notes


def test_a_fast_system_keeps_the_planned_times(tmp_path):
    record, notes = run(tmp_path, nemesis="partition:leader", time_limit=20)
    for step, fault in zip(record.plan.schedule, record.faults, strict=True):
        assert fault.asked_ns == step.at_ns
    durations = [it.duration_ns for it in plan_of(record).schedule]
    assert durations == pytest.approx([it.duration_ns for it in record.plan.schedule], abs=10**6)
    assert not notes


def test_a_slow_system_gets_each_named_variant(tmp_path):
    record, _ = run(tmp_path, nemesis="kill:leader,kill:all", election_timeout=SLOW, time_limit=8)
    assert [len(fault.hit) > 1 for fault in record.faults] == [False, True]


def test_a_slow_system_gets_the_first_fault_of_each_nemesis(tmp_path):
    record, notes = run(tmp_path, nemesis="partition,kill", election_timeout=SLOW, time_limit=10)
    assert [it.id for it in record.faults] == ["P1", "K1"]
    assert "No time was left for K2" in notes
    assert "no time for 1 of 3 planned faults" in " ".join(reports.build(record).notes)
    assert record.ending.word == "valid"
    for one, other in pairwise(record.faults):
        assert one.ended_ns < other.began_ns
    last_call = max(it.start for it in record.history.operations if not it.final)
    assert last_call > record.faults[-1].ended_ns + SECOND // 2


def test_overlapping_faults_begin_after_the_failover(tmp_path):
    plan = prepared(nemesis="kill:leader,slow", election_timeout=SLOW, time_limit=8).plan
    first, second = plan.schedule[0], next(it for it in plan.schedule if it.fault.kind == "slow")
    schedule = first, replace(second, at_ns=first.at_ns + SECOND // 10)
    record = run_quietly(prepare_again(replace(plan, schedule=schedule, adapts=True)), tmp_path)
    kill, slow = record.faults
    assert writes_during(record, kill)[0].end <= slow.began_ns and kill.in_force(slow.began_ns or 0)


def test_a_node_stays_cut_off_while_the_others_restart_and_accept_writes(tmp_path):
    plan = prepared(nemesis="partition:leader,kill:all", time_limit=8, rate=30).plan
    cut, kill = plan.schedule[:2]
    schedule = cut, replace(kill, at_ns=cut.at_ns + SECOND // 2, duration_ns=SECOND // 2)
    record = run_quietly(prepare_again(replace(plan, schedule=schedule, adapts=True)), tmp_path)
    partition, restart = record.faults
    assert sum(it.start > restart.ended_ns for it in writes_during(record, partition)) > 10


def test_a_system_without_a_failover_is_waited_for_only_once(tmp_path):
    options = {"election_timeout": (8000, 9000), "recovery_timeout": 5, "time_limit": 20}
    record, notes = run(tmp_path, nemesis="pause:leader", **options)
    assert notes.count("acknowledged no write for 5") == 1
    first, *others = plan_of(record).schedule
    assert first.duration_ns == pytest.approx(5 * SECOND, rel=0.05)
    assert others and all(it.duration_ns < 4.1 * SECOND for it in others)


def test_a_given_recovery_timeout_outlasts_the_time_limit(tmp_path):
    options = {"election_timeout": SLOW, "recovery_timeout": 20, "time_limit": 4}
    record, _ = run(tmp_path, nemesis="pause:leader", **options)
    assert record.faults[0].resolved[FAILOVER] > 4500


def test_a_repeated_run_has_the_times_that_the_faults_really_had(tmp_path):
    then, _ = run(tmp_path, nemesis="partition,kill", election_timeout=SLOW, time_limit=10)
    now = run_quietly(prepare_again(plan_of(then)), tmp_path)
    assert now.ending.word == "valid"
    for times in ("began_ns", "healing_ns"):
        before = [getattr(it, times) for it in then.faults]
        assert [getattr(it, times) for it in now.faults] == pytest.approx(before, abs=SECOND / 10)

"""Tests the returns of a follower, and the rows that a walk counts, on the simulated Raft."""

from dataclasses import replace
from functools import partial

import pytest

from harness.core import checklist as rows
from harness.core.operations import Outcome
from harness.core.verdict import ExitCode
from harness.core.walks import story_of, tallies_of
from harness.nemesis.walk.steps import (
    Add,
    Compact,
    CrashInAction,
    CrashInStart,
    CrashInWrites,
    CutCatchUp,
    Miss,
    Remove,
    Return,
    Stop,
    Without,
)
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare_again
from harness.suite_results.checklist import counts_of
from tests.support import walks
from tests.support.walks import hop

walked = partial(walks.walked, rate=30, min_operations=1)
ONE = {"nodes": (1,)}
MISS, KILL = Miss(**ONE, way="hold", writes=3), Stop(**ONE, way="kill")
REPEAT = [Miss(nodes=(2,), way="hold", unanswered=3), Compact(**ONE), KILL]


@pytest.mark.parametrize(
    ("steps", "reached"),
    [
        ([KILL], []),
        ([MISS, Return(**ONE, way="power", point=0)], [rows.RETURN, rows.IN_CATCH_UP]),
        ([MISS, Return(**ONE, way="power", point=999)], [rows.RETURN]),
        ([MISS, CutCatchUp(**ONE, messages=1)], [rows.RETURN, rows.CUT_CATCH_UP]),
        ([MISS, CutCatchUp(**ONE, messages=999)], [rows.RETURN]),
        ([KILL, CrashInStart(**ONE, way="kill", point=0)], [rows.IN_RECOVERY]),
        ([CrashInWrites(**ONE, way="kill", point=1, writers=1)], [rows.IN_WRITE]),
        ([CrashInWrites(**ONE, way="kill", writers=8, after_ms=50)], [rows.IN_LOAD]),
        ([CrashInAction(**ONE, way="kill", point=1, action="compact")], [rows.IN_COMPACTION]),
        (REPEAT, [rows.RETURN, rows.AFTER_COMPACTION, rows.AFTER_REQUEST]),
    ],
)
def test_a_walk_counts_only_what_has_happened(tmp_path, steps, reached):
    record = walked(tmp_path, [*steps, Return(**ONE)], election_timeout="1000,1400")
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert tallies_of(record.faults)[0].reached == dict.fromkeys(reached, 1)
    roles = (role for scene in story_of(record.faults) for role in scene.roles.items())
    assert len({node for node, role in roles if role == "leader"}) == 1


@pytest.mark.parametrize("seconds", [12, pytest.param(120, marks=pytest.mark.soak)])
@pytest.mark.soak
def test_a_walk_without_disk_faults_needs_no_control_of_the_disks(tmp_path, monkeypatch, seconds):
    """Some Compose files, running containers and remote machines give no such control."""
    monkeypatch.setattr("harness.nemesis.disk.HasDisks", type("Absent", (), {}))
    record = walked(tmp_path, nemesis="walk:servers", time_limit=seconds, rate=10)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence


def test_a_node_is_asked_for_all_that_it_has_missed(tmp_path):
    record = walked(tmp_path, [KILL, MISS.but(writes=16, overwrites=True), Return(**ONE)])
    _, missed, returned = story_of(record.faults)
    (node,) = (node for node, role in missed.roles.items() if role == "away")
    done = (call for call in record.history.operations if call.outcome is Outcome.OK)
    calls = [call for call in done if call.start < returned.ended_ns]
    writes = [one.call for one in calls if missed.began_ns <= one.start < missed.ended_ns]
    reads = [one.call for one in calls if one.start >= returned.began_ns and one.node == node]
    assert {call.f for call in writes} == {"write", "cas"}
    assert {call.key for call in writes} <= {call.key for call in reads}


def test_a_majority_that_was_removed_does_not_serve_after_its_restart(tmp_path):
    removal = Remove(nodes=(1, 2), way="remove", in_turn=True)
    steps = [removal, Stop(nodes=(1, 2), way="kill"), hop(1, 2, tail=1, limit_ms=1500), Add()]
    record = walked(tmp_path, steps)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert tallies_of(record.faults)[0].reached == {rows.MEMBERS: 1, rows.AFTER_MEMBERS: 2}


def test_a_slow_failover_is_awaited(tmp_path):
    steps = [Without(nodes=(0,), way="hold")]
    record = walked(tmp_path, steps, election_timeout="15000,18000", ready_timeout=60)
    (tally,) = tallies_of(record.faults)
    assert tally.failover_ns > 12e9 and tally.reached[rows.FAILOVER] and not tally.needed


def test_a_later_hop_shows_that_a_node_was_not_needed(tmp_path):
    steps = [Without(nodes=(0,), way="hold"), hop(1, 2, limit_ms=20_000)]
    slow = {"election_timeout": "4000,5000", "recovery_timeout": 2, "failover": "off"}
    assert tallies_of(walked(tmp_path, steps[:1], **slow).faults)[0].needed
    assert not tallies_of(walked(tmp_path, steps, **slow).faults)[0].needed


def test_a_walk_avoids_only_the_power_losses_that_have_preceded_a_failure(tmp_path):
    plan = walks.planned(rate=30)
    first = run_quietly(prepare_again(plan), tmp_path)
    at_ns, row = tallies_of(first.faults)[0].power_losses[0]
    visits = counts_of(first, at_ns + 1, overwrites=False)
    second = run_quietly(replace(prepare_again(plan), visits=visits), tmp_path)
    later = {row for _, row in tallies_of(second.faults)[0].power_losses}
    assert later and row not in later

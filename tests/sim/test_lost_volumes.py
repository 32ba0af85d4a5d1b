"""Tests when a walk empties the disk of a member, on the simulated Raft."""

import pytest

from harness.core.effects import Effect
from harness.core.errors import UsageError
from harness.core.walks import story_of
from harness.debug.walk_plans import steps_in
from harness.nemesis.walk.steps import EmptyDisk, Hop
from harness.runs.plan.prepare import plan_of
from tests.support.walks import hop, planned, walked


def wipes(record):
    return [fault for fault in record.faults if fault.spans(Effect.DISK_EMPTIED)]


def test_only_a_statement_allows_it():
    assert "empty" not in planned().schedule[0].fault.params["ways"]
    assert "empty" in planned(survives_lost_volume=True).schedule[0].fault.params["ways"]


def test_the_data_of_running_containers_is_never_deleted():
    with pytest.raises(UsageError, match="never deletes"):
        planned(survives_lost_volume=True, runtime="docker", containers="a,b,c", target="etcd")


def test_a_first_walk_restarts_an_empty_node_while_it_is_cut_off(tmp_path):
    record = walked(tmp_path, survives_lost_volume=True, rate=20, recovery_timeout=3)
    steps = steps_in(plan_of(record), "WK1")
    at = [type(step) for step in steps].index(EmptyDisk)
    assert isinstance(steps[at - 1], Hop) and steps[at].nodes[0] not in steps[at - 1].nodes
    assert wipes(record)[0].proven
    assert "took no write while it was cut off" in story_of(record.faults)[at].words


def test_a_node_of_a_bare_majority_keeps_its_disk(tmp_path):
    assert not wipes(walked(tmp_path, [hop(0, 1), EmptyDisk(nodes=(1,))], rate=20))

"""Tests at which file operations a walk crashes a server, and when this counts."""

import asyncio
from random import Random
from types import SimpleNamespace

import pytest

from harness.agent.disk.stalls import PointStalls
from harness.core import checklist as rows
from harness.core.observations import Observations
from harness.core.points import CRASH_POINT, LONE_STARTS, POINTS, visits_of
from harness.core.values import freeze
from harness.core.verdict import CheckResult, Verdict
from harness.nemesis.walk.evidence import Evidence
from harness.nemesis.walk.learnt import Learnt
from harness.nemesis.walk.traps import Traps

WORK = [*["write log", "sync log"] * 30, "create tmp", "write tmp", "sync tmp", "rename tmp"]


class Disk:
    def __init__(self):
        self.stalls = PointStalls(Random(1))

    async def aim(self, _node, aim):
        return self.stalls.aim(**aim._asdict())

    async def stall(self, _node, chance):
        return self.stalls.arm(chance, ())


@pytest.fixture
def crashes():
    disk = Disk()
    context = SimpleNamespace(seen=Observations(), cluster=SimpleNamespace(disks=disk))
    traps = Traps(context, Random(1), {}, Learnt({}, {}))

    async def crash(where, way):
        async with traps.at("n1", way) as trap:
            await trap.arm("work", where)
            any(disk.stalls.before(*operation.split()) for operation in WORK)
            return await trap.look()

    def visit(times, where=None, way="kill"):
        return [asyncio.run(crash(where, way)) for _ in range(times)]

    return visit


def test_few_crashes_reach_the_rare_points_behind_many_frequent_ones(crashes):
    watched, *points = crashes(9)
    assert not watched and all(points)
    assert {point.partition(",")[0] for point in points} >= {*WORK[-4:]}


@pytest.mark.parametrize("way", ["io-error", "wait"])
def test_errors_and_waits_reach_the_rare_points_that_crashes_have_tried(crashes, way):
    crashes(30)
    assert {point.partition(",")[0] for point in crashes(8, way=way)} >= {*WORK[-4:]}


def test_a_replay_hits_its_point_at_once(crashes):
    point = "rename tmp, after sync tmp, during work"
    assert crashes(1, point) == [point]


def test_a_crash_counts_only_when_its_own_node_was_read():
    evidence = Evidence({})
    evidence.note(rows.IN_WRITE, "n2")
    evidence.confirm(["n1"])
    assert not evidence.reached
    for _ in range(2):
        evidence.confirm(["n2"])
        assert evidence.reached == {rows.IN_WRITE: 1}


def test_a_start_without_peers_does_not_check_a_point():
    figures = {POINTS: freeze({"a": 2, "b": 3}), LONE_STARTS: freeze({"a": 2, "b": 1})}
    result = CheckResult("crash-states", Verdict.VALID, "", figures=figures)
    assert dict(visits_of((), [result])[CRASH_POINT]) == {"a": 0, "b": 2}

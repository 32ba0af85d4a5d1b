"""Tests the rules that keep a run from ending or passing before it has tested what was asked."""

import asyncio
from dataclasses import replace

import pytest

from harness.checker.service.data_folders import judge_folders
from harness.core.aims import EACH
from harness.core.cluster.services import Service
from harness.core.effects import EffectSpan
from harness.core.faults import PART_OF, Effect, FaultSpec, FaultStep
from harness.core.plan import Plan, RunSpec
from harness.core.service_events import FoldersUsed, FolderUse
from harness.core.verdict import IDLE, REMARK, UNJUDGED
from harness.engine.faults.requested_faults import ENOUGH_PARTS, RequestedFaults
from tests.unit.checker.make import fault

NODES = ("n1", "n2", "n3")


def kill(name, nodes, since, until, **resolved):
    made = fault(name, since, until, kind="kill", resolved=resolved)
    down = EffectSpan(Effect.DOWN, nodes, (), since, until)
    return replace(made, asked_ns=since, healing_ns=until, effects=(down,))


def planned(kind, *variants):
    faults = (FaultSpec(kind, {"who": who}) for who in variants)
    steps = tuple(FaultStep(f"F{number}", 0, 1, one) for number, one in enumerate(faults))
    return Plan(RunSpec(nemeses=(kind,)), "netns", NODES, steps)


def test_a_violation_stops_the_load_only_after_a_planned_kill_of_all_nodes():
    records = {"F0": kill("F0", ("n1",), 10, 20)}
    requested = RequestedFaults(planned("kill", "leader", "all", "one"), records, ())

    async def has_ended():
        task = asyncio.create_task(requested.await_ends())
        await asyncio.sleep(0)
        return task.done()

    assert not requested.had_begun(25)
    records["F1"] = kill("F1", NODES, 30, None)
    assert requested.had_begun(35) and not requested.had_begun(25)
    assert not asyncio.run(has_ended())
    records["F1"] = kill("F1", NODES, 30, 40)
    assert asyncio.run(has_ended())


@pytest.mark.parametrize("down", [NODES[:2], NODES])
def test_a_walk_counts_when_it_has_stopped_all_nodes(down):
    records = {"F0": fault("F0", 1, None), "F0.1": kill("F0.1", down, 5, 9, **{PART_OF: "F0"})}
    assert RequestedFaults(planned("walk", ""), records, {"F0"}).had_begun(10) == (down == NODES)


def test_a_walk_that_never_stops_all_nodes_counts_after_many_steps():
    times = range(1, ENOUGH_PARTS + 1)
    parts = (kill(f"F0.{at}", ("n1",), at, at + 1, **{PART_OF: "F0"}) for at in times)
    records = {record.id: record for record in (fault("F0", 1, None), *parts)}
    requested = RequestedFaults(planned("walk", ""), records, {"F0"})
    assert requested.had_begun(ENOUGH_PARTS) and not requested.had_begun(ENOUGH_PARTS - 1)


STORE, API = Service("kv", NODES, talks_to=NODES), Service("api", ("api",))
OTHER = Service("other", ("other",), serves_clients=False, has_folder=True)
LOG, DATA = {"has_disks": True}, {"has_disks": True, "rereads": 1}


@pytest.mark.parametrize(
    ("uses", "aim", "figure"),
    [
        ([FolderUse(STORE, **LOG, outside="/state")], EACH, UNJUDGED),
        ([FolderUse(STORE, **LOG, has_restarted=True)], "n2", UNJUDGED),
        ([FolderUse(STORE), FolderUse(OTHER, **DATA)], EACH, UNJUDGED),
        (
            [FolderUse(STORE, outside="/state"), FolderUse(OTHER, **DATA, is_busy=True)],
            EACH,
            UNJUDGED,
        ),
        ([FolderUse(API, outside="/state"), FolderUse(OTHER, **DATA)], EACH, UNJUDGED),
        ([FolderUse(STORE, outside="/state"), FolderUse(OTHER, **DATA)], "other", REMARK),
        ([FolderUse(STORE, **DATA, outside="/log", has_restarted=True)], EACH, REMARK),
        ([FolderUse(API, outside="/log"), FolderUse(OTHER, **DATA, is_busy=True)], EACH, REMARK),
        ([FolderUse(API), FolderUse(OTHER, **DATA)], EACH, None),
        ([FolderUse(STORE, **DATA, has_restarted=True)], EACH, None),
    ],
)
def test_a_requested_fault_of_a_disk_must_reach_the_data(uses, aim, figure):
    result = judge_folders(FoldersUsed(tuple(uses), (aim,)), RunSpec(compose="compose.yaml"))
    assert (result and {*result.figures}) == (figure and {IDLE, figure})
    assert result is None or "--data" in result.reason

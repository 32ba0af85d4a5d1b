"""Tests storms, and the changes of members that an operator makes, on the simulated Raft."""

import asyncio
import json
from functools import partial
from itertools import combinations
from pathlib import Path

import pytest

from harness.cli import main
from harness.core import checklist as rows
from harness.core.faults import PART_OF
from harness.core.verdict import ExitCode
from harness.core.walks import LIKE, story_of, tallies_of
from harness.debug.walk_plans import steps_in
from harness.nemesis.walk.episodes import preparation, storms
from harness.nemesis.walk.episodes.moves import Activity
from harness.nemesis.walk.steps import Add, Disturbance, Miss, Remove, Stop
from harness.nemesis.walk.traps import IN_SYNC
from harness.reports.story import Story
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.store import load_run
from harness.target.adapters.raft import RaftTarget
from tests.support import walks
from tests.support.walks import enable_only, hop

walked = partial(walks.walked, rate=50)
STORM = [
    Disturbance(nodes=(1,), way="wait", point=IN_SYNC, for_ms=900),
    Disturbance(nodes=(2,), way="compact", at_ms=50, for_ms=100),
    Disturbance(nodes=(2,), way="remove", at_ms=80, for_ms=2500),
    Disturbance(nodes=(2,), way="power", at_ms=300, for_ms=200),
    Disturbance(nodes=(1, 2), way="hold", at_ms=400, for_ms=100, direction="in", loses=True),
    Disturbance(nodes=(1,), way="transfer", at_ms=1500, for_ms=500),
]


def parts(record):
    return {part.resolved[LIKE]: part for part in record.faults if PART_OF in part.resolved}


def test_the_faults_of_a_storm_overlap_and_end_before_the_next_step(tmp_path):
    record = walked(tmp_path, STORM)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    faults, heal = parts(record), story_of(record.faults)[-1]
    assert faults.keys() == {"disk", "snapshot", "membership", "power", "partition", "transfer"}
    for one, other in combinations((faults[kind] for kind in ("disk", "power", "partition")), 2):
        assert one.began_ns < other.ended_ns and other.began_ns < one.ended_ns
    assert all(fault.undone and fault.ended_ns <= heal.began_ns for fault in faults.values())
    assert tallies_of(record.faults)[0].reached == {rows.STORM: 1, rows.MEMBERS: 1}
    story = Story.of(record, None)
    assert story.place_at(faults["membership"].began_ns) > 2
    assert story.origin(faults["membership"]) == "in step 3"


def test_a_removal_that_arrives_late_in_a_storm_is_undone(tmp_path, monkeypatch):
    remove, late = RaftTarget.remove_member, []

    async def remove_again_later(*arguments):
        async def again():
            await asyncio.sleep(1.5)  # The time is simulated.
            await remove(*arguments)

        await remove(*arguments)
        late.append(asyncio.create_task(again()))

    monkeypatch.setattr(RaftTarget, "remove_member", remove_again_later)
    steps = [STORM[2].but(for_ms=100), STORM[0].but(nodes=(2,), at_ms=800, for_ms=900), hop(1, 2)]
    record = walked(tmp_path, steps)
    assert [task.exception() for task in late] == [None]
    assert "took a write" in story_of(record.faults)[2].words


def test_a_disturbance_finds_the_leader_of_its_time(tmp_path):
    kill = Disturbance(nodes=(2,), way="kill", at_leader=True, for_ms=100)
    record = walked(tmp_path, [kill, kill.but(at_ms=2000)])
    kills = [fault for fault in record.faults if PART_OF in fault.resolved]
    for fault in kills:
        before_ns = fault.asked_ns - 5e8
        spans = (span for span in record.roles if span.start <= before_ns <= span.end)
        assert (*{span.node for span in spans if span.role == "leader"},) == fault.hit
    assert len(kills) == 2


@pytest.mark.parametrize("timeouts", ["150,300", "1500,3000"])
@pytest.mark.soak
def test_a_drawn_storm_follows_the_failover_and_repeats_exactly(tmp_path, monkeypatch, timeouts):
    enable_only(monkeypatch, Activity.STORM)
    monkeypatch.setattr(preparation, "circle", lambda _: iter(()))
    slowest_ms = int(timeouts.partition(",")[2])
    options = {"election_timeout": timeouts, "time_limit": 5 + slowest_ms / 100}
    record = walked(tmp_path, nemesis="walk:network", rate=20, **options)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    storm = [step for step in steps_in(plan_of(record), "WK1") if step.kind == "disturbance"]
    failovers = max(step.at_ms for step in storm) * 1e6 / tallies_of(record.faults)[0].failover_ns
    assert storms.STORM_LENGTH / 2 < failovers < 2 * storms.STORM_LENGTH
    assert run_quietly(prepare_again(plan_of(record)), tmp_path).digest == record.digest


def test_a_storm_shrinks_to_the_disturbance_that_matters(tmp_path, capsys, monkeypatch):
    monkeypatch.chdir(tmp_path)
    cut = Disturbance(nodes=(0, 1, 2), way="hold", at_ms=1200, for_ms=1500, loses=True)
    steps = [*STORM[:2], STORM[3], cut]
    record = walked(Path("first"), steps, bug=["early-ack"], rate=100)
    assert (
        main(["shrink", str(record.folder), "--test-count", "1", "--budget", "600", "--json"]) == 1
    )
    small = load_run(Path(json.loads(capsys.readouterr().out.splitlines()[-1])["run"]))
    (needed,) = (step for step in steps_in(small.plan, "WK1") if step.kind != "heal")
    assert needed.but(number=0) == cut


@pytest.mark.parametrize("leaves", [[], [Stop(nodes=(0,), way="kill")]])
def test_a_node_that_was_removed_while_away_returns_with_its_data(tmp_path, leaves):
    away = [*leaves, Miss(nodes=(0,), way="hold"), Remove(nodes=(0,), way="remove")]
    record = walked(tmp_path, [*away, hop(0, 1, 2), Add()])
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert tallies_of(record.faults)[0].reached[rows.ABSENT_REMOVED] == 1
    removal, absence = parts(record)["membership"], parts(record)["kill" if leaves else "partition"]
    assert absence.began_ns < removal.began_ns < absence.ended_ns < removal.healing_ns


def test_a_leader_gets_writes_while_it_is_cut_off_and_asked_to_leave(tmp_path):
    record = walked(tmp_path, [Remove(nodes=(0,), way="remove", hops=(hop(1, 2),), writers=4)])
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert tallies_of(record.faults)[0].reached[rows.LEADER_REMOVED] == 1
    removal = parts(record)["membership"]
    calls = (call for call in record.history.operations if call.node in removal.hit)
    cut_ns = min(part.began_ns for part in record.faults if "groups" in part.resolved)
    waiting = [call for call in calls if cut_ns <= call.start < cut_ns + 1e7 < call.end]
    assert sum(call.call.function.changes for call in waiting) >= 4

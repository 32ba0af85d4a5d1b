"""Tests file operations that fail or wait in a walk, on the simulated Raft."""

from functools import partial

import pytest

from harness.core import checklist as rows
from harness.core import findings
from harness.core.operations import Outcome
from harness.core.values import freeze
from harness.core.verdict import ExitCode, gravest
from harness.core.walks import LIKE, story_of, tallies_of
from harness.debug.walk_plans import steps_in
from harness.nemesis.walk.episodes.chooser import Chooser
from harness.nemesis.walk.episodes.moves import Activity, Harm, Move, Role, Trigger
from harness.nemesis.walk.steps import (
    CrashInWrites,
    Disturbance,
    Heal,
    Release,
    Stop,
    Transfer,
    read_steps,
)
from harness.nemesis.walk.traps import IN_SYNC
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.runtime.sim.host import SimHost
from harness.store.upgrade.walks import todays_walk
from tests.support import walks
from tests.support.marks import every
from tests.support.walks import CIRCLE, enable_only, hop

walked = partial(walks.walked, rate=30, recovery_timeout=3, min_operations=1)
ERROR = CrashInWrites(nodes=(1,), way="io-error", writers=1)
WAIT = CrashInWrites(nodes=(1,), way="wait", point=IN_SYNC, writers=1)


def disk_faults(record):
    return [fault for fault in record.faults if fault.resolved.get(LIKE) == "disk"]


def hang_after_errors(monkeypatch, *, forever):
    """Lets a server neither exit nor work after an error."""
    sick, boot = set(), SimHost._boot

    def hang(host, _error):
        sick.add(host.node)
        host.syncing = True

    def boot_and_hang(host, epoch):
        boot(host, epoch)
        host.syncing |= forever and host.node in sick

    monkeypatch.setattr(SimHost, "fail", hang)
    monkeypatch.setattr(SimHost, "_boot", boot_and_hang)


def test_a_server_may_exit_after_a_disk_error(tmp_path):
    record = walked(tmp_path, [*CIRCLE, ERROR, hop(0, 1, limit_ms=1), hop(1, 2, limit_ms=1)])
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert [fault.proven for fault in disk_faults(record)] == [True]
    assert all("took a write" in scene.words for scene in story_of(record.faults)[-3:-1])


@pytest.mark.parametrize(("forever", "result"), [(False, "repaired"), (True, "did not repair")])
def test_a_server_that_keeps_running_must_serve(tmp_path, monkeypatch, forever, result):
    hang_after_errors(monkeypatch, forever=forever)
    record = walked(tmp_path, [*CIRCLE, ERROR, hop(0, 1, limit_ms=500)])
    (node,) = disk_faults(record)[0].resolved["nodes"]
    assert gravest(record.results)[1].kind == findings.NO_SERVICE
    assert f"A restart of {node} {result} it." in record.ending.sentence


@pytest.mark.parametrize(
    ("answer", "code"),
    [("auto", ExitCode.UNKNOWN), ("needs-restart", ExitCode.VALID), ("serves", ExitCode.VIOLATION)],
)
def test_the_user_says_whether_a_restart_may_be_needed(tmp_path, monkeypatch, answer, code):
    hang_after_errors(monkeypatch, forever=False)
    monkeypatch.delattr("harness.target.adapters.raft.RaftTarget.after_disk_error")
    record = walked(tmp_path, [*CIRCLE, ERROR, hop(0, 1, limit_ms=500)], after_disk_error=answer)
    assert record.ending.exit_code is code, record.ending.sentence
    assert ('after-disk-error = "needs-restart"' in record.ending.sentence) == (answer == "auto")


@pytest.mark.soak
def test_a_drawn_error_is_followed_by_a_demand_before_any_restart(tmp_path, monkeypatch):
    hang_after_errors(monkeypatch, forever=False)
    enable_only(monkeypatch, Harm.ERROR)
    record = walked(tmp_path, time_limit=20)
    assert record.ending.exit_code is ExitCode.VIOLATION
    assert "repaired it" in record.ending.sentence


def test_an_operation_waits_through_later_steps_and_its_node_owes_nothing(tmp_path):
    later = [Transfer(nodes=(1,)), hop(0, 2), hop(1, 2, limit_ms=900), Release(), hop(1, 2)]
    record = walked(tmp_path, [*CIRCLE, WAIT, *later])
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    (wait,), (transfer, _, blocked, release, needed, _) = (
        disk_faults(record),
        story_of(record.faults)[-6:],
    )
    assert wait.began_ns <= transfer.began_ns < release.began_ns <= wait.ended_ns < release.ended_ns
    assert "did not serve" in blocked.words and "took a write" in needed.words


@pytest.mark.parametrize(
    "end", [Heal(), Stop(nodes=(1,), way="power"), Stop(nodes=(1,), way="stop")]
)
def test_a_heal_or_the_end_of_its_server_ends_a_wait(tmp_path, end):
    record = walked(tmp_path, [WAIT, end])
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert disk_faults(record)[0].ended_ns <= story_of(record.faults)[1].ended_ns


def test_a_late_confirmation_reaches_a_leader_with_a_write_that_it_cannot_pass_on(tmp_path):
    record = walked(tmp_path, [hop(0, 1), WAIT, Release(tail=1), hop(1, 2)])
    _, wait, release, *_ = story_of(record.faults)
    writes = [call for call in record.history.operations if call.call.function.changes]
    (early,), (late,) = (
        [call for call in writes if scene.began_ns <= call.start < scene.ended_ns - 10**6]
        for scene in (wait, release)
    )
    assert early.outcome is Outcome.OK and release.began_ns < early.end < release.ended_ns
    assert late.outcome is not Outcome.OK or late.end > release.ended_ns


OVERLAPS = [
    (Activity.REMOVAL, Trigger.MESSAGE, "remove"),
    (Activity.ELECTION, Trigger.NEW_LEADER, "hop"),
    (Activity.TRANSFER, Trigger.ANSWER, "transfer"),
    (Activity.LONG_CATCH_UP, Trigger.ANSWER, "miss"),
]


@pytest.mark.parametrize(("activity", "trigger", "kind"), every(2, OVERLAPS))
def test_a_later_move_overlaps_a_wait_and_repeats_exactly(
    tmp_path, monkeypatch, activity, trigger, kind
):
    def choose(_chooser, episode, _last):
        if episode.walker.waiting:
            return Move(Role.SAME, activity, trigger, Harm.CUT)
        return Move(Role.FOLLOWER, Activity.WRITES, Trigger.FILE, Harm.WAIT)

    monkeypatch.setattr(Chooser, "next", choose)
    monkeypatch.setattr(Chooser, "_draw_subset", lambda _: None)
    monkeypatch.setattr("harness.nemesis.walk.episodes.MOVES_PER_EPISODE", (2,))
    record = walked(tmp_path, time_limit=13, needs_synchronized_clocks=True)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert tallies_of(record.faults)[0].reached[rows.DISK_WAIT]
    wait = disk_faults(record)[0]
    scenes = zip(steps_in(plan_of(record), "WK1"), story_of(record.faults), strict=True)
    kinds = {step.kind for step, scene in scenes if wait.began_ns <= scene.began_ns < wait.ended_ns}
    assert kind in kinds
    assert run_quietly(prepare_again(plan_of(record)), tmp_path).digest == record.digest


def test_the_steps_with_disks_of_earlier_versions_become_todays():
    stored = [
        {"does": "kill in sync", "nodes": [1], "number": 4},
        {"does": "fail disk", "nodes": [1], "way": "full"},
        {"does": "disturbance", "nodes": [1], "way": "slow-sync", "for_ms": 9},
    ]
    assert read_steps(freeze(todays_walk({"ways": [], "steps": stored})["steps"])) == [
        WAIT.but(way="kill", number=4),
        CrashInWrites(nodes=(1,), way="full"),
        Disturbance(nodes=(1,), way="wait", point=IN_SYNC, for_ms=9),
    ]

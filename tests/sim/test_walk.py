"""Tests walks on the simulated reference Raft."""

import asyncio
from dataclasses import replace
from functools import partial
from itertools import pairwise
from unittest.mock import patch

import pytest

from harness.analysis.overload import Starvation
from harness.core import checklist as rows
from harness.core.errors import UsageError
from harness.core.faults import PART_OF, FaultSpec
from harness.core.operations import Outcome
from harness.core.operators import OutcomeUnknown
from harness.core.verdict import ExitCode
from harness.core.walks import LIKE, story_of, tallies_of
from harness.debug.walk_plans import steps_in
from harness.engine.liveness.earlier_wait import earlier_wait_s
from harness.nemesis.walk import LEFT_OUT, Walk
from harness.nemesis.walk.conditions import MANY_WRITES
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.episodes.moves import Activity, Harm, Role, Trigger
from harness.nemesis.walk.steps import (
    Add,
    Bridge,
    Compact,
    Crash,
    CrashInWrites,
    Ending,
    FailedTransfer,
    Flood,
    Heal,
    Late,
    Remove,
    Stop,
    Transfer,
    Without,
)
from harness.nemesis.walk.traps import IN_SYNC
from harness.nemesis.walk.ways import WAYS
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.target.adapters.raft import RaftTarget
from tests.support import walks
from tests.support.walks import allow_elections_until, enable_only, hop, with_steps

# Most of a run's time goes into its calls.
planned, walked = partial(walks.planned, rate=30), partial(walks.walked, rate=30)


def parts(record):
    return [fault for fault in record.faults if PART_OF in fault.resolved]


def changes_during(record, scenes):
    since_ns, until_ns = scenes[0].began_ns, scenes[-1].ended_ns
    calls = (call for call in record.history.operations if since_ns <= call.start < until_ns)
    return sum(call.outcome is Outcome.OK and call.call.function.changes for call in calls)


def test_the_correct_raft_passes_every_kind_of_step(tmp_path):
    steps = [
        Without(nodes=(0,), way="hold"),
        Transfer(nodes=(1,)),
        Remove(nodes=(2,), way="replace"),
        Add(),
        hop(1, 2, tail=3, way="reset"),
        Bridge(nodes=(1,), way="hold", length_ms=300),
        hop(1, 2),
        Flood(),
        Heal(floods=True),
        Compact(nodes=(1,)),
        CrashInWrites(nodes=(1,), way="io-error"),
    ]
    for turn, way in enumerate(("kill", "pause", "stop", "power")):
        steps += [Stop(nodes=(1,), way=way), hop(1, 2 * (turn % 2))]
    record = walked(tmp_path, steps, rate=50)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert all(part.proven for part in parts(record))
    assert {part.resolved[LIKE] for part in parts(record)} == {
        *("partition", "pause", "restart", "kill", "power"),
        *("disk", "snapshot", "transfer", "membership"),
    }
    assert "away" not in story_of(record.faults)[-1].roles.values()


@pytest.mark.parametrize(
    ("variant", "left_out"),
    [
        ("disks", {"power"}),
        ("servers", {"power", "full"}),
        ("network", {"power", "full", "kill", "stop", "replace"}),
    ],
)
def test_a_variant_leaves_out_ways(variant, left_out):
    (every,), (some,) = (planned(nemesis=name).schedule for name in ("walk", f"walk:{variant}"))
    assert left_out <= {*every.fault.params["ways"]} - {*some.fault.params["ways"]}
    assert "cut" in some.fault.params["ways"]


def test_other_faults_do_not_shorten_a_walk():
    schedule = planned(nemesis="walk,clock", time_limit=30).schedule
    (walk,) = (step for step in schedule if step.fault.kind == "walk")
    assert walk.duration_ns == planned(time_limit=30).schedule[0].duration_ns
    assert len(schedule) > 1


def present(scene):
    return {node for node, role in scene.roles.items() if role != "away"}


def seen_by_clients(out, bug, steps, **options):
    """The exit code of a run whose checks read no traces."""
    plan = planned(bug=[bug] if bug else [], recovery_timeout=3, operation_timeout=1, **options)
    plan = replace(with_steps(plan, steps) if steps else plan, checkers=("linearizable",))
    with (
        patch("harness.runs.execute.unplanned", return_value=()),
        patch("harness.engine.final_reads.reader.READY_S", 1),
    ):
        return run_quietly(prepare_again(plan), out).ending.exit_code


@pytest.mark.parametrize(("nodes", "led"), [(3, False), (4, True), (5, True)])
def test_a_walk_hops_between_bare_majorities(tmp_path, monkeypatch, nodes, led):
    monkeypatch.setattr("harness.core.protocols.FaultContext.led", led)
    enable_only(monkeypatch, Activity.ELECTION, Harm.CUT)
    record = walked(tmp_path, nemesis="walk:network", nodes=nodes, time_limit=11)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    steps = steps_in(plan_of(record), "WK1")
    scenes = zip(steps, story_of(record.faults), strict=True)
    majorities = [present(scene) for step, scene in scenes if step.kind == "hop" and step.episode]
    assert {*map(len, majorities)} == {nodes // 2 + 1}
    assert min(len(one & other) for one, other in pairwise(majorities)) == 2 - nodes % 2
    assert {step.kind for step in (*steps[:nodes], *steps[-nodes:])} == {"without"}


def test_a_short_walk_has_power_losses_and_restarts_all_nodes(tmp_path):
    record = walked(tmp_path, time_limit=6)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    losses = (part for part in parts(record) if part.resolved[LIKE] == "power")
    assert record.plan.nodes in [loss.resolved["nodes"] for loss in losses]
    kills = parts(walked(tmp_path, nemesis="walk:servers", time_limit=6))
    assert record.plan.nodes in [kill.hit for kill in kills if kill.resolved[LIKE] == "kill"]


def test_a_node_misses_as_much_as_its_step_says(tmp_path):
    record = walked(tmp_path, [hop(0, 1), hop(0, 2, is_busy=True), Flood()], rate=200)
    few, usual, many, _ = (changes_during(record, [scene]) for scene in story_of(record.faults))
    assert 0 < few < 5 < usual < 50 < many


def test_a_leader_gets_a_tail_that_it_cannot_commit(tmp_path):
    record = walked(tmp_path, [hop(1, 2, tail=8)])
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    left, healed = story_of(record.faults)
    (node,) = {*record.plan.nodes} - present(left)
    calls = [call for call in record.history.operations if call.node == node and not call.final]
    during = (call for call in calls if left.began_ns <= call.start < left.ended_ns)
    tail = [call for call in during if call.call.function.changes]
    assert len(tail) == 8
    assert not any(call.outcome is Outcome.OK and call.end < left.ended_ns for call in tail)
    later = (call for call in calls if call.start >= healed.began_ns and call.call.f == "read")
    assert {call.call.key for call in tail} <= {call.call.key for call in later}


@pytest.mark.parametrize("centre", [1, 2, 3])
def test_only_the_centre_of_a_star_can_win(tmp_path, centre):
    steps = [hop(0, 1, 2, 3, 4), hop(0, 1, 2, 3, 4, writes=0), hop(1, 2, 3, centre=centre)]
    star = story_of(walked(tmp_path, steps, nodes=5).faults)[2]
    (leader,) = (node for node, role in star.roles.items() if role == "leader")
    assert f"reached only {leader}." in star.words


@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize("centre", [1, 2])
def test_of_two_nodes_only_the_centre_can_win(tmp_path, centre, seed):
    steps = [hop(0, 1, 2), hop(0, 1, 2, writes=0), hop(1, 2, centre=centre)]
    pair = story_of(walked(tmp_path, steps, seed=seed).faults)[2]
    (leader,) = (node for node, role in pair.roles.items() if role == "leader")
    (other,) = (node for node, role in pair.roles.items() if role == "follower")
    assert f"{leader} could call {other}, which could only answer." in pair.words


def test_no_message_follows_the_first_acknowledgement(tmp_path):
    record = walked(tmp_path, [hop(0, 1), hop(1, 2, ending=Ending("write"))])
    short = story_of(record.faults)[1]
    writes = [call for call in record.history.operations if call.call.function.changes]
    asked = [call for call in writes if short.began_ns < call.start < short.ended_ns]
    done = [call for call in asked if call.outcome is Outcome.OK and call.end < short.ended_ns]
    assert {short.roles[call.node] for call in asked} == {"leader", "follower"}
    assert {short.roles[call.node] for call in done} == {"leader"}


def test_a_node_crashes_at_each_point_of_its_catch_up(tmp_path):
    steps = []
    for points in range(1, 5):
        steps += [hop(0, 1), hop(1, 2, crash=Crash(2, "power", points)), hop(0, 2), Heal()]
    record = walked(tmp_path, steps)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    crashes = story_of(record.faults)[1::4]
    assert len({scene.words.split(" lost its power between ")[1] for scene in crashes}) > 1
    losses = [part.id for part in parts(record) if part.resolved[LIKE] == "power" and part.proven]
    assert losses == [f"WK1.{scene.step}.2" for scene in crashes]


def test_a_hop_that_ends_at_the_election_serves_no_call(tmp_path):
    record = walked(tmp_path, [hop(0, 1), hop(1, 2, ending=Ending("election"))])
    _, short, _ = story_of(record.faults)
    assert "leader" in short.roles.values()
    served = (call for call in record.history.operations if call.outcome is Outcome.OK)
    assert not any(short.began_ns < call.start < call.end < short.ended_ns for call in served)


def test_a_leader_that_has_not_heard_of_its_successor_does_not_end_an_election(tmp_path):
    away = [hop(0, 1), Stop(nodes=(0,), way="pause"), hop(1, 2)]
    record = walked(tmp_path, [*away, hop(0, 2, ending=Ending("election"))])
    first, *_, short, _ = story_of(record.faults)
    (old,) = (node for node, role in first.roles.items() if role == "leader")
    assert short.roles[old] == "follower"


def test_a_bridge_separates_only_the_nodes_beside_it(tmp_path):
    record = walked(tmp_path, [hop(0, 1), Bridge(nodes=(1,), way="hold", length_ms=900)])
    first = story_of(record.faults)[0]
    sides = parts(record)[1].resolved["groups"]
    assert [[first.roles[node] for node in side] for side in sides] == [["leader"], ["away"]]
    assert parts(record)[1].proven


def test_writes_do_not_pile_up_in_a_slow_election(tmp_path):
    record = walked(tmp_path, [hop(0, 1), hop(1, 2)], election_timeout="3000,4000")
    slow = story_of(record.faults)[1]
    calls = [call for call in record.history.operations if call.call.function.changes]
    assert slow.ended_ns - slow.began_ns > 2e9
    assert sum(slow.began_ns < call.start < slow.ended_ns for call in calls) == 1


@pytest.mark.parametrize("way", ["remove", "replace"])
def test_a_leader_is_deposed_during_a_change_of_the_members(tmp_path, way):
    hops = (hop(1, 2, 3, limit_ms=2000),)
    record = walked(tmp_path, [Remove(nodes=(4,), way=way, hops=hops), Add(hops=hops)], nodes=5)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert all(part.proven and part.undone for part in parts(record))
    (change,) = (part for part in parts(record) if part.resolved[LIKE] == "membership")
    cuts = [part for part in parts(record) if part is not change]
    assert [cut.began_ns < change.began_ns for cut in cuts] == [True, True, False, False]
    assert change.healing_ns <= cuts[2].began_ns < change.ended_ns


LATE_ANSWER = [
    hop(0, 1, ending=Ending("serving", 1)),
    Stop(nodes=(0,), way="pause"),
    hop(1, 2),
    hop(0, 1, late=(Late(1, 0),)),
]
TWO_CRASHES = [
    hop(0, 1),
    CrashInWrites(nodes=(1,), way="kill", point=IN_SYNC, writers=1),
    Stop(nodes=(0,), way="pause"),
    hop(0, 1, writes=0),
    Stop(nodes=(1,), way="power"),
    hop(1, 2),
]


@pytest.mark.parametrize(
    ("bug", "steps"),
    [
        ("local-read-leader", [hop(0, 1), Stop(nodes=(0,), way="pause"), hop(1, 2)]),
        ("log-not-fsynced", [hop(0, 1), Stop(nodes=(0, 1, 2), way="power")]),
        ("early-ack", [hop(1, 2, tail=1)]),
        (
            "vote-behind-log",
            [hop(0, 1), Stop(nodes=(1,), way="pause"), hop(0, limit_ms=2000), hop(1, 2)],
        ),
        ("read-joins-round", LATE_ANSWER),
        ("recovery-not-synced", TWO_CRASHES),
        (
            "snapshot-omits-empty",
            [hop(0, 1), Flood(), Compact(nodes=(1,)), Stop(nodes=(1,), way="kill")],
        ),
        ("longer-log-wins", [hop(1, 2, tail=10, centre=1), hop(0, 2, centre=0, limit_ms=3000)]),
        ("two-changes-at-once", [Remove(nodes=(1, 2), way="remove", hops=(hop(1, 2, tail=1),))]),
    ],
)
def test_few_steps_show_a_bug_to_the_clients(tmp_path, bug, steps):
    assert seen_by_clients(tmp_path, bug, steps) is ExitCode.VIOLATION
    assert seen_by_clients(tmp_path, "", steps) is ExitCode.VALID


@pytest.mark.parametrize(
    ("bug", "move"),
    [
        ("commit-earlier-term", (Activity.ELECTION, Trigger.NEW_LEADER)),
        ("read-joins-round", (Activity.WRITES, Trigger.MESSAGE, Role.LEADER)),
    ],
)
def test_drawn_moves_show_what_became_of_unfinished_work(tmp_path, monkeypatch, bug, move):
    enable_only(monkeypatch, Harm.CUT, *move)
    options = {"nemesis": "walk:network", "workload": "append", "time_limit": 20}
    assert seen_by_clients(tmp_path, bug, None, **options) is ExitCode.VIOLATION


@pytest.mark.soak
def test_a_drawn_repair_shows_a_follower_that_confirms_its_old_tail(tmp_path, monkeypatch):
    enable_only(monkeypatch, Role.LEADER, Activity.LONG_CATCH_UP, Trigger.ANSWER)
    record = walked(tmp_path, bug=["whole-log-confirmed"], nemesis="walk:network", time_limit=12)
    assert record.ending.exit_code is ExitCode.VIOLATION


def test_a_larger_cluster_needs_a_follower_that_has_missed_two_majorities(tmp_path, monkeypatch):
    enable_only(monkeypatch, Activity.ELECTION, Trigger.ANSWER, Harm.CUT)
    record = walked(tmp_path, nemesis="walk:network", nodes=5, time_limit=12)
    assert tallies_of(record.faults)[0].reached[rows.LAGGARD]


def test_an_answer_that_is_lost_does_no_harm(tmp_path):
    steps = [*LATE_ANSWER[:-1], hop(0, 1)]
    assert seen_by_clients(tmp_path, "read-joins-round", steps) is ExitCode.VALID


WITHOUT_EACH = [Without(nodes=(place,), way="hold") for place in (2, 1, 0)]


def test_a_majority_that_no_longer_serves_is_a_violation(tmp_path, monkeypatch):
    allow_elections_until(monkeypatch, 2)
    record = walked(tmp_path, WITHOUT_EACH * 2, recovery_timeout=3)
    assert record.ending.exit_code is ExitCode.VIOLATION
    assert "had served without it" in record.ending.sentence
    assert "raise --recovery-timeout" in record.ending.sentence


@pytest.mark.parametrize("bug", [[], ["transfer-never-ends"]])
def test_a_leader_must_give_up_a_transfer_to_an_absent_node(tmp_path, bug):
    steps = [*WITHOUT_EACH, FailedTransfer(nodes=(1,), way="hold")]
    record = walked(tmp_path, steps, bug=bug, recovery_timeout=2)
    assert [part.proven for part in parts(record) if part.resolved[LIKE] == "transfer"] == [True]
    assert record.ending.exit_code is (ExitCode.VIOLATION if bug else ExitCode.VALID)
    assert ("does not give up a transfer" in record.ending.sentence) == bool(bug)


@pytest.mark.parametrize("waits", [False, True])
def test_a_transfer_that_ends_with_an_error_proves_nothing(tmp_path, monkeypatch, waits):
    async def transfer(_target, _cluster, _to, timeout_s):
        await asyncio.sleep(timeout_s * waits)  # The time is simulated.
        raise OutcomeUnknown("no answer")

    monkeypatch.setattr(RaftTarget, "transfer", transfer)
    record = walked(tmp_path, [*WITHOUT_EACH, FailedTransfer(nodes=(1,), way="hold")])
    assert [part.proven for part in parts(record) if part.resolved[LIKE] == "transfer"] == [waits]


def test_a_cluster_that_has_not_failed_over_gets_no_failed_transfer(tmp_path):
    record = walked(tmp_path, [*WITHOUT_EACH[:2], FailedTransfer(nodes=(1,), way="hold")])
    assert {part.resolved[LIKE] for part in parts(record)} == {"partition"}


def test_a_stalled_cluster_is_not_awaited_twice(tmp_path, monkeypatch):
    allow_elections_until(monkeypatch, 1)
    steps = [Stop(nodes=(0,), way="kill"), Heal()]
    record = walked(tmp_path, steps, recovery_timeout=30, rate=5)
    assert record.ending.exit_code is ExitCode.VIOLATION
    (liveness,) = (result for result in record.results if result.checker == "liveness")
    (tally,), (anomaly,) = tallies_of(record.faults), liveness.anomalies
    assert 40e9 <= anomaly.at_ns - tally.stalled_ns < 45e9
    assert "the walk had waited 3" in anomaly.sentence

    # A fault during the wait may have caused the stall.
    late = replace(parts(record)[0], ended_ns=tally.stalled_ns + 1)
    assert earlier_wait_s(record.faults, Starvation(), anomaly.at_ns)
    assert not earlier_wait_s([*record.faults, late], Starvation(), anomaly.at_ns)


@pytest.mark.parametrize(("timeouts", "advises"), [("100,300", False), ("1000,1400", True)])
def test_slow_elections_get_advice(tmp_path, timeouts, advises):
    steps = [hop(0, 1), hop(1, 2), hop(0, 2), hop(0, 1)]
    record = walked(tmp_path, steps, election_timeout=timeouts)
    assert tallies_of(record.faults)[0].elections == 3
    assert any("election time-out" in remark for remark in record.ending.remarks) == advises


def test_some_hops_overwrite(tmp_path):
    record = walked(tmp_path, [hop(0, 1, writes=6, overwrites=flag) for flag in (False, True)])
    writes = [call for call in record.history.operations if call.call.f == "write"]
    keys = [
        {call.call.key for call in writes if scene.began_ns < call.start < scene.ended_ns}
        for scene in story_of(record.faults)[:2]
    ]
    assert [*map(len, keys)] == [6, 3]


def old_absence(way, number, back=(), **more):
    leave = {"kind": "leave", "way": way, "quiet": True, **more}
    return [leave, {"kind": "return", "way": way, "node_of": number, **dict(back)}]


def test_each_kind_of_old_step_is_replayed(tmp_path):
    steps = [
        *old_absence("kill", 1, {"early": 10}),
        *old_absence("reset", 3, at_leader=True, heir=2),
        *old_absence("power", 5, {"others": "pause"}, at_leader=True, tail="unsent"),
        *old_absence("remove", 7, {"tail": "unsent"}),
        *old_absence("bridge", 9),
        {"kind": "outrun", "way": "compact"},
        {"kind": "transfer", "way": "transfer"},
        {"kind": "act", "way": "compact", "action": "compact"},
        {"kind": "fail disk", "way": "full"},
        {"kind": "restart", "way": "stop"},
    ]
    record = walked(tmp_path, steps)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert {scene.step for scene in story_of(record.faults)} >= {*range(1, len(steps) + 1)}


@pytest.mark.parametrize(
    ("bug", "steps"),
    [
        ("local-read-leader", old_absence("cut", 1, at_leader=True)),
        ("log-not-fsynced", [{"kind": "restart", "way": "power"}]),
        ("early-ack", old_absence("cut", 1, at_leader=True)),
        ("vote-behind-log", old_absence("cut", 1, {"others": "pause"}, quiet=False)),
    ],
)
def test_old_steps_still_show_their_bugs(tmp_path, bug, steps):
    # With this seed and rate, the node that is behind wins its election.
    assert seen_by_clients(tmp_path, bug, steps, seed=3, rate=100) is ExitCode.VIOLATION


def test_a_refused_action_is_left_out(tmp_path, monkeypatch):
    async def refuse(*_):
        raise OSError("not now")

    monkeypatch.setattr(RaftTarget, "compact", refuse)
    monkeypatch.setitem(LEFT_OUT, "network", WAYS.keys() - {"hold", "compact"})
    enable_only(monkeypatch, Activity.ACTION)
    record = walked(tmp_path, nemesis="walk:network", time_limit=10)
    assert [part.resolved[LIKE] for part in parts(record)].count("snapshot") == 2
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert any("compact() has never worked" in remark for remark in record.ending.remarks)


def test_a_walk_without_an_effect_is_inconclusive(tmp_path):
    assert walked(tmp_path, [Add()]).ending.exit_code is ExitCode.INADEQUATE


def test_its_own_kills_do_not_excuse_a_walk_that_proves_too_little(tmp_path, monkeypatch):
    monkeypatch.setattr("harness.nemesis.walk.fault.WalkFault._doubt", lambda *_: "too few")
    record = walked(tmp_path, [Stop(nodes=(1,), way="kill"), hop(0, 2), Heal()])
    assert record.ending.exit_code is ExitCode.INADEQUATE


@pytest.mark.parametrize("wrong", [{"ways": ("flood",)}, {"steps": ("jump",)}])
def test_a_wrong_plan_is_refused(wrong):
    with pytest.raises(UsageError, match="fault walk"):
        Walk().fault(FaultSpec("walk", {"order": ("n1",), "seed": 1, "ways": (), **wrong}))


def test_a_long_catch_up_has_a_tail_beyond_the_successors_log(tmp_path, monkeypatch):
    enable_only(monkeypatch, Role.LEADER, Activity.LONG_CATCH_UP)
    monkeypatch.setattr(Dealer, "coin", lambda _: True)
    record = walked(tmp_path, nemesis="walk:network", time_limit=6)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    scenes = zip(steps_in(plan_of(record), "WK1"), story_of(record.faults), strict=True)
    step, scene = next(pair for pair in scenes if pair[0].episode and getattr(pair[0], "tail", 0))
    (deposed,) = {*record.plan.nodes} - present(scene)
    calls = [call for call in record.history.operations if call.call.function.changes]
    cut_ns = min(
        call.start for call in calls if call.node == deposed and call.start >= scene.began_ns
    )
    tail = [call for call in calls if call.node == deposed and call.start == cut_ns]
    newer = [call for call in calls if cut_ns < call.start < scene.ended_ns]
    assert len(tail) == step.tail > len(newer) >= MANY_WRITES

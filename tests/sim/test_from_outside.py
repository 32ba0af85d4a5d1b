"""Faults in rounds and ``--nemesis all``, for a system that tells only who its leader is."""

import shlex
from dataclasses import replace

import pytest

from harness import reports
from harness.core.faults import Proof
from harness.core.nemeses.periods import periods_of
from harness.core.units import SECOND
from harness.reports.words import run_command
from harness.runs.judge.adequacy import adequacy
from harness.runs.plan.prepare import prepare
from harness.series.choice.swarm import swarm
from harness.workloads.append import Append
from tests.sim.outside import hide_internals, prepared, run
from tests.support.marks import every


@pytest.fixture(autouse=True)
def from_outside(monkeypatch):
    hide_internals(monkeypatch)


def kinds(**options):
    return [it.fault.kind for it in prepared(**({"nemesis": "all"} | options)).plan.schedule]


def test_the_strong_faults_of_a_workload_come_often(monkeypatch):
    usual = kinds()
    monkeypatch.setattr(Append, "strong_faults", ("absent", "pause"), raising=False)
    found = kinds()
    assert found[:7] == ["pause", *usual[:2], "pause", *usual[2:4], "pause"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("nemesis", "achievement"),
    every(
        3,
        [
            ("minimal-quorum:cut", "unequal"),
            ("minimal-quorum:witness-power", "witnesses"),
            ("minimal-quorum:stepwise", "elections"),
            ("stale-messages", "returns"),
            ("stale-leader", "unaware"),
            ("failed-transfer", "resumed"),
            ("lagging-follower", "recoveries"),
            ("failed-elections", "elections"),
            ("concurrent-reconfig", "elections"),
            ("shuffle", "transfers"),
        ],
    ),
)
def test_rounds_reach_their_goal_without_terms_and_logs(tmp_path, nemesis, achievement):
    record = run(tmp_path, nemesis=nemesis, time_limit=4, rate=10)
    assert record.ending.word == "valid"
    assert record.faults[0].took_effect.figures[achievement]


@pytest.mark.slow
@pytest.mark.parametrize("variant", ["snapshot", "snapshot-crash"])
def test_a_follower_installs_a_snapshot(tmp_path, variant):
    record = run(tmp_path, nemesis=f"lagging-follower:{variant}", time_limit=4, rate=10)
    figures = record.faults[0].took_effect.figures
    assert record.ending.word == "valid"
    assert figures["recoveries"]
    assert figures["kills"] == 2 * figures["rounds"] + figures.get("crashes", 0)
    assert any("snap" in point for point in figures) == (variant == "snapshot-crash")


@pytest.mark.soak
@pytest.mark.parametrize(
    ("bug", "nemesis", "seed"),
    [
        ("read-before-own-term-commit", "minimal-quorum:witness", 1),
        ("log-not-fsynced", "minimal-quorum:witness-power", 1),
        ("damage-cut-off", "minimal-quorum:witness-flip", 2),
        ("commit-earlier-term", "minimal-quorum:stepwise", 1),
        ("read-joins-round", "stale-leader", 1),
        ("two-changes-at-once", "concurrent-reconfig", 1),
    ],
)
def test_clients_see_the_bug(tmp_path, bug, nemesis, seed):
    record = run(tmp_path, bug=bug, nemesis=nemesis, seed=seed, time_limit=25, recovery_timeout=3)
    assert any(it.anomalies for it in record.results if it.checker in record.plan.checkers)


@pytest.mark.slow
def test_a_round_waits_for_a_slow_election_even_after_another_fault(tmp_path):
    slow = {"election_timeout": (4000, 5000), "time_limit": 6, "rate": 10}
    _, fault = run(tmp_path, nemesis="all,disk:full,minimal-quorum:witness", **slow).faults
    assert fault.took_effect.figures["witnesses"] == 1


@pytest.mark.slow
def test_a_short_run_ends_in_time_and_names_what_it_has_not_tested(tmp_path):
    record = run(tmp_path, nemesis="all", time_limit=16, rate=15)
    assert record.ending.word == "valid"
    assert record.faults[-1].asked_ns < 16 * SECOND
    notes = " ".join(reports.build(record).notes)
    named = {it for it in record.plan.spec.nemeses if f" {it}," in notes or f" {it}." in notes}
    assert named == {*record.plan.spec.nemeses} - {it.kind for it in record.faults} != set()

    def in_vain(number):
        failed = (replace(it, took_effect=Proof(False, "")) for it in record.faults[:number])
        return replace(record, faults=(*failed, *record.faults[number:]))

    assert not adequacy(in_vain(1)).reasons
    assert "no effect: partition." in " ".join(reports.build(in_vain(1)).notes)
    assert adequacy(in_vain(2)).reasons


@pytest.mark.soak
def test_the_load_ends_when_a_server_keeps_exiting(tmp_path):
    options = {"nemesis": "all,crash:power", "time_limit": 300, "recovery_timeout": 3}
    record = run(tmp_path, bug="torn-tail-refused", **options)
    last = record.faults[-1]
    assert last.asked_ns < 60 * SECOND
    said = [it.sentence for result in record.results for it in result.anomalies]
    assert any(
        it.endswith(f"does not start again after the {last.kind} fault {last.id}") for it in said
    )


@pytest.mark.slow
@pytest.mark.parametrize(("bug", "exit_code"), [("sync-asked-again", 1), ((), 0)])
def test_a_restart_shows_a_lost_sync(tmp_path, bug, exit_code):
    record = run(tmp_path, bug=bug, nemesis="disk:lost-sync", time_limit=4, recovery_timeout=1)
    assert record.ending.exit_code == exit_code


def test_the_only_server_may_exit_after_a_disk_error(tmp_path):
    assert run(tmp_path, nemesis="disk:io-error", nodes=1, time_limit=8).ending.exit_code == 0


def test_brutal_faults_of_all_still_follow_each_other():
    assert prepared(nemesis="all", intensity="brutal").plan.adapts
    assert not prepared(nemesis="kill,pause", intensity="brutal").plan.adapts


def test_the_classic_faults_come_first_even_on_one_node():
    assert kinds(time_limit=30)[:4] == ["partition", "power", "clock", "kill"]
    assert kinds(time_limit=30, nodes=1)[:3] == ["power", "clock", "kill"]
    assert kinds(time_limit=4) == ["partition"]


def test_a_named_nemesis_comes_first_and_keeps_its_variant():
    assert kinds(nemesis="all,delayed-packets,bandwidth", time_limit=4) == [
        "delayed-packets",
        "bandwidth",
    ]
    schedule = prepared(nemesis="all,kill:one", time_limit=300).plan.schedule
    assert {it.fault.params["who"] for it in schedule if it.fault.kind == "kill"} == {"one"}


def test_a_long_run_has_every_nemesis_and_leaves_rounds_undisturbed():
    plan = prepared(nemesis="all", time_limit=200, seed=3).plan
    assert {it.fault.kind for it in plan.schedule} == {*plan.spec.nemeses}
    periods = periods_of(plan.schedule).values()
    shared = {step.fault.kind for period in periods if period[1:] for step in period}
    mild = {"slow", "loss", "duplicate", "reorder", "corrupt", "bandwidth", "snapshot"}
    assert mild < shared <= mild | {"partition", "kill", "power", "pause", "clock"}


@pytest.mark.slow
@pytest.mark.parametrize("nemesis", ["all", "all,disk:slow", "all,disk", "all,disk:flip"])
def test_synced_data_is_damaged_only_on_request(nemesis):
    schedule = prepared(nemesis=nemesis, time_limit=2000).plan.schedule
    hows = {it.fault.params.get("how") for it in schedule}
    damage = {"flip", "misdirect", "witness-flip"}
    assert hows & damage == {"all,disk": damage, "all,disk:flip": {"flip"}}.get(nemesis, set())


def test_other_seeds_try_other_nemeses():
    assert len({it for seed in range(12) for it in kinds(time_limit=30, seed=seed)}) > 13


def test_the_options_of_a_plan_give_the_same_plan():
    first = prepared(nemesis="all,delayed-packets")
    assert prepare(first.plan.spec).plan == first.plan
    assert "all,delayed-packets" in shlex.split(run_command(first.plan))
    assert not swarm(first.plan.spec, first.system).optional


def test_each_nemesis_that_is_left_out_is_named_with_its_reason():
    notes = prepared(nemesis="all", nodes=2).plan.notes
    (few,) = (it for it in notes if it.endswith("use at least 3 nodes"))
    assert "minimal-quorum" in few and "membership" in few and "partition" not in " ".join(notes)
    assert len(prepared(nemesis="kill").plan.notes) == 1


@pytest.mark.slow
def test_late_reads_the_new_leaders_write_at_the_old_leader(tmp_path):
    record = run(tmp_path, nemesis="delayed-packets", time_limit=4, rate=1)
    old, new = record.faults[0].took_effect.figures["leaders"][0]
    began_ns = record.faults[0].began_ns
    extra = [it for it in record.history.operations if it.process >= 10 and it.start > began_ns]
    write = next(it for it in extra if (it.node, it.call.f) == (new, "append"))
    read = next(it for it in extra if (it.node, it.call.f) == (old, "read"))
    assert write.end < read.start < record.faults[0].ended_ns


@pytest.mark.slow
def test_rounds_that_miss_their_goal_have_no_effect(tmp_path, monkeypatch):
    async def has_noticed(*_):
        return False

    monkeypatch.setattr("harness.nemesis.rounds.stale_leader.follows", has_noticed)
    proof = run(tmp_path, nemesis="stale-leader", time_limit=4).faults[0].took_effect
    assert proof.figures["held"]
    assert not proof.holds

"""Tests the facts with which a finding begins."""

from dataclasses import replace

from harness.analysis.operation_context import circumstances
from harness.checker.causes.old_data import old_copy
from harness.core.effects import Effect, EffectSpan
from harness.core.errors import EnvironmentFailure
from harness.core.findings import NO_SERVICE_AT_A_NODE
from harness.core.operations import Call, History, Outcome
from harness.core.results.reduction import Reduction, SmallStep
from harness.core.run import RoleSpan
from harness.core.verdict import Anomaly
from harness.reports import build, final, reduction
from harness.reports.evidence import evidence_of
from harness.reports.exports import issue
from harness.reports.pages import html
from harness.runs.judge.verdict import ending
from tests.unit.reports.records import STALE, fault, ms, op, stale_read
from tests.unit.reports.test_step_facts import dead_after_a_power_loss


def test_each_view_first_says_who_answered_in_which_role():
    report = build(stale_read())
    actor = report.evidence.actor
    assert actor.startswith("The answer came from n2, which had been cut off from the majority")
    assert "still leader" in actor and "“write 4” had been acknowledged by the leader n4" in actor
    assert actor in html.render(report) and actor in issue.text(report)
    assert " ".join(" ".join(final.details(report)).split()).startswith(actor)


def test_a_stale_read_names_the_last_new_leader_or_restart_before_it():
    def last_sentence(*downs, **changes):
        spans = tuple(EffectSpan(Effect.DOWN, (node,), (), ms(a), ms(b)) for node, a, b in downs)
        kill = replace(fault("F9", "kill", 0, 60, ""), effects=spans)
        record = replace(stale_read(), faults=(kill,), **changes)
        return evidence_of(record, STALE).actor.partition(" before the answer, ")[2]

    assert last_sentence(("n1", 1_000, 2_000)) == "n4 was seen as the new leader."
    assert last_sentence(("n1", 22_500, 59_000)) == "n4 was seen as the new leader."
    assert last_sentence(("n1", 22_500, 22_600)) == "n1 was restarted."
    assert last_sentence(("n4", 22_500, 22_600)) == "the former leader n4 was restarted."
    both = ("n1", 22_500, 22_600), ("n3", 22_510, 22_610)
    assert last_sentence(*both) == "the last of n1 and n3 was restarted."
    assert last_sentence(roles=()) == ""


def test_a_violation_does_not_hide_the_error_that_ended_its_run():
    record = stale_read()
    whole = build(replace(record, ending=ending(record, record.results)))
    ended = ending(record, record.results, EnvironmentFailure("The disk is gone."))
    cut = build(replace(record, ending=ended))
    for view in html.render, issue.text, lambda report: " ".join(final.details(report)):
        assert "The run did not finish: The disk is gone." in " ".join(view(cut).split())
        assert "did not finish" not in view(whole)


def test_a_node_that_does_not_serve_has_its_error_and_the_file_of_its_disk_error():
    def refused(index, node, error):
        call = op(index, index, Call("write", "k", index), 9_000 + index, 9_100, node=node)
        return replace(call, outcome=Outcome.FAIL, error=error)

    calls = [refused(index, "n1", "busy") for index in range(3)]
    calls += (refused(3, "n2", "timeout"), *(refused(it, "n2", "log is closed") for it in (4, 5)))
    error = EffectSpan(Effect.DISK_FAILING, ("n2",), (), ms(5_000), ms(6_000), "raft/wal")
    disk = replace(fault("F1", "disk", 5, 6, ""), effects=(error,))
    record = replace(stale_read(), history=History(calls), faults=(disk,), roles=())
    outage = Anomaly(NO_SERVICE_AT_A_NODE, "", at_ns=ms(9_000), nodes=("n2",), unserved="write")
    assert evidence_of(record, outage).actor == (
        "n2 served no write. Most failed calls got “log is closed”. "
        "Before that, n2 had a disk error on raft/wal."
    )


def test_a_refused_write_that_took_effect_has_its_error():
    write = op(0, 5, Call("write", "k7", 1), 1_566, 1_580, node="n1")
    write = replace(write, outcome=Outcome.FAIL, error="leader changed")
    read = replace(op(1, 7, Call("read", "k7"), 2_705, 2_711, node="n3"), result=1)
    record = replace(stale_read(), history=History((write, read)), faults=(), roles=())
    actor = evidence_of(record, replace(STALE, operations=(0, 1), culprit=1)).actor
    assert actor.endswith("“write 1” had been refused by n1, with “leader changed”.")


def test_a_plain_run_without_a_cause_says_nothing_about_it():
    plain = Reduction(plain="the fault kill in 5 s of load", failed=5, tried=5)
    assert reduction.with_cause(plain) == [f"It repeats with {plain.plain}, in 5 of 5 runs."]
    assert reduction.with_cause(replace(plain, guess="No sync."))[-1].endswith(": No sync.")


def test_the_heading_explains_the_steps_of_a_later_round():
    steps = tuple(SmallStep(number, "") for number in range(1, 18))
    heading = reduction.heading(Reduction(steps=steps, length=8, rounds=2, failed=5, tried=5))
    assert "with 8 steps" in heading and heading.endswith("later round, after 17 steps in all")


def with_broken_files(record, *files):
    lost = EffectSpan(Effect.POWER_LOST, ("n1",), start_ns=ms(10_050), detail="data", broken=files)
    return replace(record, faults=(replace(record.faults[-1], effects=(lost,)),))


def test_a_dead_server_has_its_role_and_its_damaged_file(tmp_path):
    record, anomaly = dead_after_a_power_loss()
    record = with_broken_files(record, ("raft/wal", "padded with 7 zero bytes"), ("id", "empty"))
    record = replace(record, folder=tmp_path)
    evidence = evidence_of(record, anomaly)
    assert evidence.actor.startswith("n1 exited") and "n1 lost its power" in evidence.actor
    assert evidence.file.endswith("(fault P1), its file raft/wal was padded with 7 zero bytes.")
    (tmp_path / "nodes" / "n1").mkdir(parents=True)
    (tmp_path / "nodes" / "n1" / "damaged-id").touch()
    named = evidence_of(record, replace(anomaly, detail="cannot load /n1/data/id"))
    assert named.file.endswith("id was empty. The run's folder has it as nodes/n1/damaged-id.")


def test_a_node_that_may_have_been_elected_is_not_called_a_follower():
    read = op(4131, 7, Call("read", "k7"), 2_705, 2_711, node="n3")
    calls = op(4101, 5, Call("write", "k7", 1), 1_566, 1_580, node="n1"), read
    record = replace(stale_read(), history=History(calls), faults=(fault("W1", "slow", 1, 2, ""),))
    steady = RoleSpan("n1", "leader", 0, 0, ms(9_000)), RoleSpan("n3", "follower", 0, 0, ms(9_000))
    assert "which was not the leader" in old_copy(replace(record, roles=steady), STALE).words
    restarted = (
        RoleSpan("n1", "leader", 0, 0, ms(1_672)),
        RoleSpan("n1", "down", 0, ms(1_672), ms(2_100)),
        RoleSpan("n3", "follower", 0, ms(2_600), ms(2_900), sure=False),
    )
    record = replace(record, roles=restarted)
    assert old_copy(record, STALE) is None
    assert circumstances(record, read) == ("The answer came from n3.",)

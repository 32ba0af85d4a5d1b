"""Tests the facts with which a finding begins."""

from dataclasses import replace

from harness.analysis.operation_context import circumstances
from harness.checker.causes.old_data import old_copy
from harness.core.effects import Effect, EffectSpan
from harness.core.operations import Call, History
from harness.core.run import RoleSpan
from harness.reports import build, final
from harness.reports.evidence import evidence_of
from harness.reports.exports import issue
from harness.reports.pages import html
from tests.unit.reports.records import STALE, fault, ms, op, stale_read
from tests.unit.reports.test_step_facts import dead_after_a_power_loss


def test_each_view_first_says_who_answered_in_which_role():
    report = build(stale_read())
    actor = report.evidence.actor
    assert actor.startswith("The answer came from n2, which had been cut off from the majority")
    assert "still leader" in actor and "“write 4” had been acknowledged by the leader n4" in actor
    assert actor in html.render(report) and actor in issue.text(report)
    assert " ".join(" ".join(final.details(report)).split()).startswith(actor)


def with_broken_files(record, *files):
    lost = EffectSpan(Effect.POWER_LOST, ("n1",), start_ns=ms(10_050), detail="data", broken=files)
    return replace(record, faults=(replace(record.faults[-1], effects=(lost,)),))


def test_a_dead_server_has_its_role_and_its_damaged_file(tmp_path):
    record, anomaly = dead_after_a_power_loss()
    record = with_broken_files(record, ("raft/wal", "padded with 7 zero bytes"), ("id", "empty"))
    record = replace(record, folder=tmp_path)
    evidence = evidence_of(record, anomaly)
    assert evidence.actor.startswith("n1 exited") and "n1 lost its power" in evidence.actor
    assert evidence.file.endswith("(P1), its file raft/wal was padded with 7 zero bytes.")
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

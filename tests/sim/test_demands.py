"""Tests what a walk demands of the simulated Raft: writes, and requests that have worked."""

import asyncio
from dataclasses import replace
from functools import partial
from itertools import count

import pytest

from harness.core import checklist as rows
from harness.core import findings
from harness.core.service_events import Overload, Recovery
from harness.core.verdict import ExitCode, Sign, Verdict, gravest
from harness.core.walks import story_of, tallies_of, unmet_of
from harness.debug.walk_plans import steps_in
from harness.engine.faults.parts import InjectedParts
from harness.nemesis.walk.steps import Add, Compact, Heal, Remove, Stop, Transfer
from harness.nemesis.walk.walker import REPAIRED
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.runtime.sim.host import SimHost
from harness.suite_results.checklist import counts_of
from harness.target.adapters.raft import RaftTarget
from harness.target.raft.core import Raft
from tests.support import walks
from tests.support.marks import every
from tests.support.walks import CIRCLE, hop
from tests.unit.checker.service_evidence import judged

OPTIONS = {"rate": 30, "recovery_timeout": 3, "min_operations": 1}
walked = partial(walks.walked, **OPTIONS)
short_hop = partial(hop, limit_ms=1500)
STALEMATE = [short_hop(1, 2, tail=10, centre=1), short_hop(0, 2)]
"""A deposed leader with a long log meets a node with a short and newer one."""


@pytest.fixture
def _needs_longer_log(monkeypatch):
    on_request = Raft._on_request_vote

    def ignore_short_logs(raft, sender, message):
        if message.last_index >= raft.log.last:
            on_request(raft, sender, message)

    monkeypatch.setattr(Raft, "_on_request_vote", ignore_short_logs)


def test_a_correct_store_meets_the_demand(tmp_path):
    record = walked(tmp_path, [*CIRCLE, STALEMATE[0], hop(0, 2, limit_ms=1)])
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert "took a write" in story_of(record.faults)[-2].words


@pytest.mark.usefixtures("_needs_longer_log")
class TestStuckMajority:
    def test_it_is_a_violation_that_two_steps_repeat(self, tmp_path):
        record = walked(tmp_path, [*CIRCLE, *STALEMATE])
        unmet, (_, anomaly) = unmet_of(record.faults), gravest(record.results)
        stuck = story_of(record.faults)[-1]
        present = sorted(node for node, role in stuck.roles.items() if role != "away")
        assert (anomaly.kind, sorted(unmet.nodes)) == (findings.NO_SERVICE, present)
        assert unmet.until_ns - unmet.since_ns >= 3e9
        for words in " and ".join(present), "None of them claimed to lead", "A heal repaired it":
            assert words in record.ending.sentence
        last_steps = steps_in(plan_of(record), "WK1")[-2:]
        assert gravest(walked(tmp_path, last_steps).results)[1].kind == findings.NO_SERVICE

    def test_it_is_a_question_before_the_store_has_shown_its_ability(self, tmp_path):
        record = walks.walked(tmp_path, [*CIRCLE[:4], Heal(), *STALEMATE], rate=30)
        assert record.ending.exit_code is ExitCode.UNKNOWN, record.ending.sentence
        assert [doubt.kind for doubt in record.ending.doubts] == [Sign.NO_TAKEOVER]

    def test_a_store_with_a_standby_owes_nothing_between_two_heals(self, tmp_path):
        record = walked(tmp_path, [*CIRCLE, *STALEMATE], failover="standby")
        assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
        assert "did not serve" in story_of(record.faults)[-2].words

    def test_an_earlier_walk_of_the_suite_can_show_the_ability(self, tmp_path):
        visits = counts_of(walked(tmp_path, CIRCLE), None, overwrites=False)
        assert visits[rows.CIRCLE]
        run = prepare_again(walks.with_steps(walks.planned(**OPTIONS), STALEMATE))
        assert not unmet_of(run_quietly(replace(run, visits=visits), tmp_path).faults).question

    def test_its_time_begins_again_after_a_repair(self, tmp_path):
        plain = walked(tmp_path, [*CIRCLE, *STALEMATE])
        repaired_ns = unmet_of(plain.faults).until_ns - 10**9

        def repair_later(load):
            repairs = load.injector.repairs
            asyncio.get_running_loop().call_later(repaired_ns / 1e9, repairs.append, "Repaired.")

        run = prepare_again(walks.with_steps(walks.planned(**OPTIONS), [*CIRCLE, *STALEMATE]))
        faults = run_quietly(replace(run, on_load=repair_later), tmp_path).faults
        assert unmet_of(faults).until_ns - repaired_ns >= 3e9
        last = story_of(faults)[-1]
        assert last.words.endswith("Repaired.")
        assert [last.step, REPAIRED] in map(list, tallies_of(faults)[0].misses)

    def test_stuck_clients_leave_it_inconclusive(self, tmp_path, monkeypatch):
        async def stuck(_nodes):
            return "the driver hangs"

        def parts(*arguments):
            return replace(InjectedParts(*arguments), write_afresh=stuck)

        monkeypatch.setattr("harness.engine.faults.injection.InjectedParts", parts)
        record = walked(tmp_path, [*CIRCLE, *STALEMATE])
        assert record.ending.exit_code is ExitCode.INADEQUATE
        assert "the driver hangs" in record.ending.sentence

    def test_a_store_that_drops_a_voter_is_not_blamed(self, tmp_path, monkeypatch):
        async def two_voters(context):
            return context.cluster.nodes[:2]

        monkeypatch.setattr("harness.nemesis.walk.voters.ask_voters", two_voters)
        record = walked(tmp_path, [*CIRCLE, *STALEMATE])
        assert record.ending.exit_code is ExitCode.INADEQUATE
        assert "taken the vote from n3" in record.ending.sentence

    def test_an_overload_or_another_fault_leaves_it_undecided(self, tmp_path):
        faults = walked(tmp_path, [*CIRCLE, *STALEMATE]).faults
        unmet, recovered = unmet_of(faults), Recovery(0, 1, 30)
        other = replace(faults[-1], id="P1", resolved={}, asked_ns=unmet.until_ns - 1)
        overload = Overload(unmet.since_ns, unmet.until_ns)
        cases = (
            ([recovered], faults),
            ([overload, recovered], faults),
            ([recovered], [*faults, other]),
        )
        verdicts = [judged(*case)["liveness"].verdict for case in cases]
        assert verdicts == [Verdict.INVALID, Verdict.UNKNOWN, Verdict.UNKNOWN]

    def test_it_must_also_serve_while_the_members_change(self, tmp_path):
        removal = Remove(nodes=(1,), way="remove", hops=tuple(STALEMATE))
        record = walked(tmp_path, [*CIRCLE, removal, Add()])
        assert gravest(record.results)[1].kind == findings.NO_SERVICE


def test_nodes_that_are_no_majority_of_the_new_members_owe_nothing(tmp_path):
    steps = [*CIRCLE, Remove(nodes=(1,), way="remove"), short_hop(1, 2), Add()]
    record = walked(tmp_path, steps)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert "did not serve within 1.5 s" in story_of(record.faults)[-2].words


def refuse_after(monkeypatch, method, calls, refusals=None):
    original, turns = getattr(RaftTarget, method), count()

    async def refusing(*arguments):
        if calls <= next(turns) < calls + (refusals or float("inf")):
            raise OSError("a change is in progress")
        return await original(*arguments)

    monkeypatch.setattr(RaftTarget, method, refusing)


COMPACT = Compact(nodes=(1,))
REPEATED = {
    "compact": (2, [COMPACT, COMPACT]),
    "transfer": (2, [Transfer(nodes=(1,)), Transfer(nodes=(0,)), Transfer(nodes=(1,))]),
    "remove_member": (1, [Remove(nodes=(1,), way="remove"), Add()] * 2),
}
"""The calls that succeed, and the steps. A compaction has two, and two transfers make a round."""


@pytest.mark.parametrize("method", every(3, REPEATED))
def test_a_request_that_has_worked_must_work_again(tmp_path, monkeypatch, method):
    calls, steps = REPEATED[method]
    refuse_after(monkeypatch, method, calls)
    record = walked(tmp_path, steps)
    assert record.ending.exit_code is ExitCode.VIOLATION
    assert unmet_of(record.faults).words.startswith(method)
    refuse_after(monkeypatch, method, 0)
    last = next(step for step in steps_in(plan_of(record), "WK1") if step.owed)
    assert unmet_of(walked(tmp_path, [last]).faults)


def test_a_removal_that_has_deposed_the_leader_shows_nothing_about_leaders(tmp_path, monkeypatch):
    remove = RaftTarget.remove_member

    async def spare_leader(target, cluster, node, timeout_s):
        if (await target.statuses(cluster, 0.1))[node].role == "leader":
            raise OSError("the leader cannot be removed")
        await remove(target, cluster, node, timeout_s)

    monkeypatch.setattr(RaftTarget, "remove_member", spare_leader)
    plain = Remove(nodes=(0,), way="remove")
    steps = [plain.but(hops=(hop(1, 2, centre=1),)), Add(), Transfer(nodes=(1,))]
    record = walked(tmp_path, [*steps, hop(0, 1, 2), Heal(), plain])
    first, *_, last, _ = story_of(record.faults)
    assert last.roles[first.words.split()[0]] == "leader" and "no effect" in last.words
    assert not unmet_of(record.faults)


@pytest.mark.parametrize("is_led", [False, True])
def test_a_walk_passes_the_circle_with_and_without_the_name_of_the_leader(
    tmp_path, monkeypatch, is_led
):
    monkeypatch.setattr("harness.core.protocols.FaultContext.led", is_led)
    (tally,) = tallies_of(walked(tmp_path, nemesis="walk:network").faults)
    assert tally.has_passed_circle


def test_a_request_may_be_refused_for_a_while(tmp_path, monkeypatch):
    refuse_after(monkeypatch, "compact", 2, refusals=35)
    record = walked(tmp_path, [COMPACT, COMPACT, hop(0, 1)], recovery_timeout=10)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert story_of(record.faults)[1].words.endswith("compacted its log.")


@pytest.mark.parametrize("later", [[Compact(nodes=(0,))], [hop(0, 1), COMPACT]])
def test_another_node_or_a_cluster_that_is_not_healed_may_refuse_until_the_end(
    tmp_path, monkeypatch, later
):
    refuse_after(monkeypatch, "compact", 2)
    steps = [COMPACT, *later, Stop(nodes=(2,), way="kill")]
    assert not unmet_of((record := walked(tmp_path, steps)).faults)
    assert "compact() worked for no node (n1: a change is in progress)" in record.ending.sentence
    assert record.ending.exit_code is ExitCode.VIOLATION


@pytest.mark.soak
def test_a_walk_first_tries_the_methods_that_its_suite_has_not_tried(tmp_path):
    run = prepare_again(walks.planned(rate=30, needs_synchronized_clocks=True))
    first = run_quietly(run, tmp_path)
    visits = counts_of(first, None, overwrites=False)
    second = run_quietly(replace(run, visits=visits), tmp_path)
    kinds = [[step.kind for step in steps_in(plan_of(one), "WK1")] for one in (first, second)]
    assert kinds[0][3:8] == ["compact", "transfer", "remove", "flood", "add"]
    assert steps_in(plan_of(second), "WK1")[3].episode
    assert not tallies_of(first.faults)[0].broken_methods


def test_a_demand_does_not_wait_for_a_server_that_exits_at_each_start(tmp_path, monkeypatch):
    boot = SimHost._boot

    def boot_once(host, epoch):
        boot(host, epoch)
        if host.starts > 1:
            host.fail("the log is damaged")

    monkeypatch.setattr(SimHost, "_boot", boot_once)
    steps = [*CIRCLE, Stop(nodes=(1,), way="kill"), short_hop(0, 1)]
    record = walked(tmp_path, steps, recovery_timeout=60, rate=5)
    last = story_of(record.faults)[-1]
    assert gravest(record.results)[1].kind == findings.DOES_NOT_START_AGAIN
    assert last.ended_ns - last.began_ns < 30e9

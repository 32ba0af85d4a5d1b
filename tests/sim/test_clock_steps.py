"""Tests the wrong clocks of a walk, on the simulated Raft."""

from dataclasses import replace
from functools import partial

import pytest

from harness.core import checklist as rows
from harness.core.effects import Effect
from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.verdict import ExitCode
from harness.core.walks import LIKE, story_of
from harness.debug.walk_plans import steps_in
from harness.nemesis.clock import ClockFault
from harness.nemesis.walk.episodes.moves import Activity, Harm
from harness.nemesis.walk.steps import Heal, Skew
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.runtime.sim.host import SimHost
from harness.suite_results.checklist import Checklist, counts_of
from harness.target.raft.core import Raft
from tests.programs.leased_raft import leasing
from tests.support import walks
from tests.support.walks import CIRCLE, allow_elections_until, enable_only, hop, planned

walked = partial(walks.walked, rate=30, recovery_timeout=3, min_operations=1)


def skews(record):
    return [fault for fault in record.faults if fault.resolved.get(LIKE) == "clock"]


def counts(record):
    return counts_of(record, None, overwrites=False)


@pytest.fixture
def leases(monkeypatch):
    hosts, boot = {}, SimHost._boot

    def note_and_boot(host, epoch):
        hosts[host.node] = host
        boot(host, epoch)

    monkeypatch.setattr(SimHost, "_boot", note_and_boot)
    for name, method in leasing(lambda raft: hosts[raft.name].wall_ns()).items():
        monkeypatch.setattr(Raft, name, method)


def test_the_first_walk_of_a_suite_skews_each_clock_and_undoes_it(tmp_path, monkeypatch):
    record = walked(tmp_path)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert [fault.proven for fault in skews(record)] == [True] * 3
    skewed = {node for fault in skews(record) for node in fault.nodes_with(Effect.CLOCK_SKEWED)}
    assert skewed == {*record.plan.nodes}
    assert counts(record)[rows.SKEW] == 3
    later = replace(prepare_again(planned()), visits=counts(record))
    enable_only(monkeypatch, Activity.ELECTION, Harm.CUT)
    assert not skews(run_quietly(later, tmp_path))


@pytest.mark.usefixtures("leases")
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_lease_on_the_wall_clock_is_found_and_needs_the_skew(tmp_path, seed):
    record = walked(tmp_path, seed=seed)
    assert record.ending.exit_code is ExitCode.VIOLATION
    steps = steps_in(plan_of(record), "WK1")
    steps = steps[: max(at for at, step in enumerate(steps) if isinstance(step, Skew)) + 2]
    assert walked(tmp_path, steps, seed=seed).ending.exit_code is ExitCode.VIOLATION
    others = [step for step in steps if not isinstance(step, Skew)]
    assert walked(tmp_path, others, seed=seed).ending.exit_code is ExitCode.VALID


def test_a_system_may_state_that_it_needs_right_clocks(tmp_path):
    assert not skews(walked(tmp_path, needs_synchronized_clocks=True))
    with pytest.raises(EnvironmentFailure, match="--needs-synchronized-clocks"):
        planned(nemesis="clock", needs_synchronized_clocks=True)


def test_servers_that_cannot_be_traced_pass_without_the_row(tmp_path, monkeypatch):
    async def refuse(*_):
        raise NodeFailure("another tracer is attached")

    monkeypatch.setattr(ClockFault, "_set_wrong", refuse)
    record = walked(tmp_path)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert skews(record) and not counts(record)[rows.SKEW]
    assert not Checklist(counts(record), [rows.SKEW]).lacking
    assert Checklist({}, [rows.SKEW]).lacking == [rows.SKEW]


@pytest.mark.parametrize("is_skewed", [True, False])
def test_no_write_is_demanded_while_a_clock_is_wrong(tmp_path, monkeypatch, is_skewed):
    allow_elections_until(monkeypatch, 1)
    skew = [Skew(nodes=(1,), offset_ms=-5000)] if is_skewed else []
    record = walked(tmp_path, [hop(0, 1), *skew, hop(1, 2, limit_ms=500, owed=("write",))])
    assert record.ending.exit_code is (ExitCode.VALID if is_skewed else ExitCode.VIOLATION)


def test_the_heal_waits_for_timers_of_a_clock_that_was_ahead(tmp_path):
    record = walked(tmp_path, [Skew(nodes=(1,), offset_ms=2000), Heal(), *CIRCLE])
    (skew,) = skews(record)
    assert story_of(record.faults)[2].began_ns - skew.ended_ns >= 2 * 10**9

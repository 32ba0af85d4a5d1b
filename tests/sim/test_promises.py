"""Tests that a system owes what is stated, whatever it does. The reference Raft plays each one."""

from dataclasses import replace

import pytest

from harness.checker.service.outages import OutageCheck
from harness.core import findings
from harness.core.promises import Promises
from harness.core.protocols import Limits
from harness.core.service_events import ClientSigns, Overload
from harness.core.verdict import UNJUDGED, ExitCode, Sign, Verdict, gravest
from harness.core.walks import unmet_of
from harness.nemesis.walk.steps import Without
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare, prepare_again
from harness.store.load import load_evidence
from harness.target.adapters.raft import RaftTarget
from tests.support import walks
from tests.support.walks import allow_elections_until

WITHOUT_EACH = [Without(nodes=(place,), way="hold") for place in (2, 1, 0)]
SIMULATED = {"runtime": "sim", "nodes": 3, "rate": 5, "seed": 1}


@pytest.fixture
def _unknown_system(monkeypatch):
    """Like a user's system, the target states nothing."""
    for name in ("failover", "copies", "after_disk_error"):
        monkeypatch.delattr(RaftTarget, name)


@pytest.mark.usefixtures("_unknown_system")
@pytest.mark.parametrize(
    ("options", "failover", "copies"),
    [
        ({}, "majority", True),
        ({"promise": "eventual"}, "auto", False),
        ({"promise": "sequential", "failover": "standby"}, "standby", False),
        ({"failover": "off", "copies": "off"}, "off", False),
    ],
)
def test_only_the_options_decide_what_is_owed(options, failover, copies):
    promises = prepare(spec_from(SIMULATED | options)).plan.promises
    assert (promises.failover, promises.copies) == (failover, copies)


def test_a_target_states_its_promises_unless_the_user_does():
    weak = SIMULATED | {"promise": "eventual"}
    assert prepare(spec_from(weak)).plan.promises == Promises("majority", False, True, "serves", 30)
    assert not prepare(spec_from(weak | {"failover": "off"})).plan.promises.owes_failover


@pytest.mark.usefixtures("_unknown_system")
class TestWalks:
    def walked(self, tmp_path, **options):
        return walks.walked(tmp_path, WITHOUT_EACH, rate=5, **options)

    def test_a_failover_that_was_never_shown_is_one_question(self, tmp_path, monkeypatch):
        allow_elections_until(monkeypatch, 1)
        record = self.walked(tmp_path)
        (doubt,), unmet = record.ending.doubts, unmet_of(record.faults)
        assert record.ending.exit_code is ExitCode.UNKNOWN
        assert doubt.kind is Sign.NO_FAILOVER and doubt.is_question
        assert 'failover = "off"' in doubt.next_step
        assert unmet.until_ns - unmet.since_ns < 40e9

    @pytest.mark.parametrize("answer", [{"failover": "off"}, {"promise": "eventual"}])
    def test_a_failover_that_is_not_promised_is_not_needed(self, tmp_path, monkeypatch, answer):
        allow_elections_until(monkeypatch, 1)
        record = self.walked(tmp_path, recovery_timeout=3, **answer)
        assert not (record.ending.doubts or gravest(record.results))

    def test_a_given_limit_needs_no_earlier_failover(self, tmp_path, monkeypatch):
        allow_elections_until(monkeypatch, 1)
        record = self.walked(tmp_path, recovery_timeout=3)
        assert gravest(record.results)[1].kind == findings.NO_SERVICE
        assert 'failover = "off"' in record.ending.sentence

    def test_a_slow_failover_passes_only_with_its_limit(self, tmp_path):
        slow = {"election_timeout": "40000,48000", "ready_timeout": 300, "operation_timeout": 20}
        assert self.walked(tmp_path, **slow).ending.doubts[0].kind is Sign.NO_FAILOVER
        record = self.walked(tmp_path, recovery_timeout=120, **slow)
        assert not (record.ending.doubts or gravest(record.results))

    def test_a_late_failover_is_a_question_even_if_the_walk_waits_for_it(self, tmp_path):
        slow = {"election_timeout": "40000,48000", "ready_timeout": 300, "operation_timeout": 20}
        step = Without(nodes=(0,), way="hold", owed=("write",))
        record = walks.walked(tmp_path, [step], rate=5, **slow)
        (doubt,) = record.ending.doubts
        assert not unmet_of(record.faults)
        assert "only after" in doubt.sentence and "recovery-timeout = 120" in doubt.next_step


@pytest.mark.usefixtures("_unknown_system")
class TestPlainRuns:
    """The simulation adapts its faults as on real nodes, and gets their check."""

    def evidence(self, tmp_path, **options):
        usual = {"nemesis": "partition:leader", "time_limit": 6, "operation_timeout": 0.2}
        plan = prepare(spec_from(SIMULATED | usual | {"rate": 40} | options)).plan
        record = run_quietly(prepare_again(replace(plan, adapts=True)), tmp_path)
        return load_evidence(record.folder)

    def test_a_limit_that_the_user_has_set_is_a_limit(self, tmp_path):
        evidence = self.evidence(tmp_path, election_timeout="5000,6000", recovery_timeout=3)
        (anomaly,) = OutageCheck().check(evidence, Limits()).anomalies
        assert anomaly.kind == findings.NO_SERVICE
        assert "took no write within 3 s" in anomaly.sentence

        (fault, *_) = evidence.faults
        overload = Overload(fault.began_ns, fault.healing_ns)
        starved = replace(evidence, events=[overload, *evidence.events])
        assert UNJUDGED in OutageCheck().check(starved, Limits()).figures
        only_fresh = ClientSigns(taken_over_ns=(fault.healing_ns,))
        stuck = replace(evidence, events=[*evidence.events, only_fresh])
        assert not OutageCheck().check(stuck, Limits()).anomalies

    def test_a_failover_within_the_limit_passes(self, tmp_path):
        evidence = self.evidence(tmp_path, election_timeout="2000,2200", recovery_timeout=3)
        assert OutageCheck().check(evidence, Limits()).verdict is Verdict.VALID

    def test_a_slow_start_does_not_prolong_the_failover(self, tmp_path, monkeypatch):
        allow_elections_until(monkeypatch, 1)
        evidence = self.evidence(tmp_path, rate=10)
        spec = replace(evidence.plan.spec, recovery_timeout_s=60)
        after_start = replace(evidence, plan=replace(evidence.plan, spec=spec))
        (doubt,) = OutageCheck().check(after_start, Limits()).doubts
        assert "within 30 s" in doubt.sentence

    @pytest.mark.parametrize(("failover", "signs"), [("auto", [Sign.NO_FAILOVER]), ("off", [])])
    def test_a_short_run_still_waits_and_asks(self, tmp_path, monkeypatch, failover, signs):
        allow_elections_until(monkeypatch, 1)
        evidence = self.evidence(tmp_path, failover=failover, rate=10)
        result = OutageCheck().check(evidence, Limits())
        assert [doubt.kind for doubt in result.doubts] == signs
        assert not result.anomalies

"""Tests what a run says about a finding, and what each caller makes of the answer."""

from dataclasses import replace

import pytest

from harness.core import findings
from harness.core.faults import Proof
from harness.core.operations import Call, History, Outcome
from harness.core.results.findings import Finding
from harness.core.results.harms import Harm
from harness.core.results.setup import Setup
from harness.core.server_assertions import ASSERTIONS, EVALUATED, UNREACHABLE
from harness.core.verdict import IDLE, Anomaly, CheckResult, ExitCode, Verdict
from harness.debug.bisect import trial as bisection
from harness.debug.replay import _OfSteps
from harness.debug.shrink.simulated_trials import SimulatedTrials
from harness.debug.wanted import Shown, wanted_of
from tests.unit.reports import records

POWER = records.fault("W1", "power", 1, 2, "n1")


def write(number, start_ms, outcome=Outcome.OK):
    call = Call("write", "k", number)
    return records.op(2 * number, 0, call, start_ms, start_ms + 5, outcome=outcome, node="n1")


BEFORE, DURING, AFTER = write(1, 500), write(2, 1500), write(3, 2500)


def passed(*calls, faults=(POWER,), results=()):
    run = replace(records.valid(), history=History(calls or (BEFORE, AFTER)), faults=faults)
    return replace(run, roles=(), results=results or run.results)


def failed(kind, *calls, detail="", check="linearizable", figures=None):
    anomaly = Anomaly(kind, "", at_ns=records.ms(3000), detail=detail)
    result = CheckResult(check, Verdict.INVALID, "wrong", (anomaly,), figures or {})
    ending = replace(records.stale_read().ending, findings=(), cause=None)
    return replace(passed(*calls), results=(result,), ending=ending)


LOSS = failed(findings.LOST_WRITE)
ANSWERS = {
    Shown.SAME: failed(findings.LOST_ELEMENT),
    Shown.RELATED: failed(findings.STALE_READ),
    Shown.OTHER: failed(findings.NO_SERVICE),
    Shown.PASSED: passed(),
    Shown.UNCLEAR: passed(AFTER),
}


@pytest.mark.parametrize("shown", Shown)
class TestEachAnswer:
    def test_it_is_given(self, shown):
        assert wanted_of(LOSS).shown_in(ANSWERS[shown]) is shown

    def test_a_shrunk_run_needs_the_same_violation(self, shown, monkeypatch):
        monkeypatch.setattr(
            "harness.debug.shrink.simulated_trials.prepare_again", lambda plan: plan
        )
        monkeypatch.setattr(
            "harness.debug.shrink.simulated_trials.run_quietly", lambda *_, **__: ANSWERS[shown]
        )
        failure = SimulatedTrials(wanted_of(LOSS), None, float("inf")).once(records.PLAN)
        assert (failure is not None) is (shown is Shown.SAME)

    def test_only_the_same_violation_repeats_a_run(self, shown):
        assert _OfSteps(LOSS, records.PLAN).compare(ANSWERS[shown]).same is (shown is Shown.SAME)

    def test_a_commit_is_bad_or_good_only_if_that_is_clear(self, shown):
        expected = {Shown.SAME: True, Shown.PASSED: False}.get(shown)
        assert bisection.result_of(wanted_of(LOSS), ANSWERS[shown]).found is expected


def test_an_accepted_violation_beside_the_finding_is_a_pass():
    def with_finding(run, name, accepted=""):
        defect = Finding(name, "", Harm.LOST, run.results[0].anomalies[0].kind, accepted=accepted)
        return replace(
            run, ending=replace(run.ending, findings=(defect,), otherwise=ExitCode.VALID)
        )

    wanted = wanted_of(with_finding(LOSS, "own"))
    assert wanted.shown_in(with_finding(ANSWERS[Shown.OTHER], "other", "known")) is Shown.PASSED
    assert wanted.shown_in(with_finding(LOSS, "own", "known")) is Shown.SAME


@pytest.mark.parametrize("kind", [findings.FAILED_ASSERTION, findings.SERVER_CRASHED])
def test_another_message_is_another_finding(kind):
    wanted = wanted_of(failed(kind, detail="the index follows the log"))
    assert wanted.shown_in(failed(kind, detail="the index follows the log")) is Shown.SAME
    assert wanted.shown_in(failed(kind, detail="each call has a counter")) is Shown.OTHER


class TestCourse:
    def test_a_write_before_the_fault_must_be_acknowledged_again(self):
        refused = replace(BEFORE, outcome=Outcome.FAIL)
        judged = wanted_of(LOSS).judge(passed(refused, AFTER, write(4, 2600)))
        assert judged.shown is Shown.UNCLEAR
        assert "acknowledged before the fault power, but not" in judged.shortfall

    def test_a_write_during_a_fault_may_be_refused(self):
        wanted = wanted_of(failed(findings.LOST_WRITE, BEFORE, DURING, write(4, 1600), AFTER))
        assert wanted.shown_in(passed(BEFORE, AFTER)) is Shown.PASSED

    @pytest.mark.parametrize(("writes", "shown"), [(5, Shown.UNCLEAR), (6, Shown.PASSED)])
    def test_a_much_slower_server_proves_nothing(self, writes, shown):
        calls = [write(number, 10 * number) for number in range(10)]
        wanted = wanted_of(failed(findings.LOST_WRITE, *calls))
        assert wanted.shown_in(passed(*calls[:writes])) is shown

    def test_the_fault_must_take_effect_again(self):
        idle = replace(POWER, took_effect=Proof(False, "there was no server"))
        assert wanted_of(LOSS).shown_in(passed(faults=(idle,))) is Shown.UNCLEAR

    @pytest.mark.parametrize(("has_it", "shown"), [(False, Shown.UNCLEAR), (True, Shown.PASSED)])
    def test_the_next_build_must_have_the_sanitizer_too(self, has_it, shown):
        then = failed(
            findings.SERVER_CRASHED, detail="==7==ERROR: AddressSanitizer: heap-use-after-free"
        )
        wanted = wanted_of(replace(then, setup=Setup(has_detector=True)))
        assert wanted.shown_in(replace(passed(), setup=Setup(has_detector=has_it))) is shown

    def test_the_check_must_have_something_to_judge(self):
        idle = CheckResult("linearizable", Verdict.VALID, "", figures={IDLE: True})
        assert wanted_of(LOSS).shown_in(passed(results=(idle,))) is Shown.UNCLEAR

    @pytest.mark.parametrize(
        ("unreachable", "evaluated", "shown"),
        [
            ((), ("a",), Shown.PASSED),
            ((), ("b",), Shown.UNCLEAR),
            ((), None, Shown.UNCLEAR),
            (("a",), ("b",), Shown.PASSED),
            (("a",), None, Shown.UNCLEAR),
        ],
    )
    def test_an_assertion_must_be_evaluated_again(self, unreachable, evaluated, shown):
        figures = {UNREACHABLE: unreachable}
        then = failed(findings.FAILED_ASSERTION, detail="a", check=ASSERTIONS, figures=figures)
        held = CheckResult(ASSERTIONS, Verdict.VALID, "", figures={EVALUATED: evaluated})
        assert wanted_of(then).shown_in(passed(results=(held,) if evaluated else ())) is shown

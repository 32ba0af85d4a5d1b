"""Tests a confirmation whose trials starve each other."""

from types import SimpleNamespace

import pytest

from harness.core.plan import Plan, RunSpec
from harness.core.verdict import ExitCode
from harness.debug.confirmation import FEW_UNCLEAR, Answer, Tally
from harness.debug.wanted import Judged, Shown
from harness.series import confirmation, crowding
from harness.suite_results.campaign import RunSummary
from tests.unit.reports import records


def confirm_on_machine(monkeypatch, *, carries, is_overloaded):
    """Makes up to eight trials at a time. Returns the result, and the size of each batch."""
    record, batches = records.valid(), []
    monkeypatch.setattr(crowding, "was_overloaded", lambda _: is_overloaded)
    passed, starved = Judged(Shown.PASSED, rounds=1), Judged(Shown.UNCLEAR)
    wanted = SimpleNamespace(judge=lambda _: passed if batches[-1] <= carries else starved)
    plan = Plan(RunSpec(), "sim", ("n1",), (), simulated=True)
    runs = confirmation.Repetitions(record, wanted, plan, Tally(8), lambda _: None)
    while plans := [plan for _ in range(8) if (plan := runs.next())]:
        batches.append(len(plans))
        for plan in plans:
            runs.learn(plan, RunSummary(plan.spec, "valid", ExitCode.VALID, ""), record)
    return runs, batches


@pytest.mark.parametrize(
    ("carries", "sizes"), [(8, [8]), (2, [8, 4, 2, 2, 2, 2]), (1, [8, 4, 2, *[1] * 8])]
)
def test_trials_become_fewer_until_the_machine_carries_them(monkeypatch, carries, sizes):
    runs, batches = confirm_on_machine(monkeypatch, carries=carries, is_overloaded=True)
    assert (runs.answer, batches) == (Answer.FIXED, sizes)


def test_a_system_that_also_starves_alone_is_not_fixed(monkeypatch):
    runs, batches = confirm_on_machine(monkeypatch, carries=0, is_overloaded=True)
    assert (runs.answer, batches) == (Answer.CANNOT_TELL, [8, 4, 2, *[1] * (FEW_UNCLEAR + 1)])


def test_without_an_overload_the_trials_are_not_to_blame(monkeypatch):
    runs, batches = confirm_on_machine(monkeypatch, carries=1, is_overloaded=False)
    assert (runs.answer, batches) == (Answer.CANNOT_TELL, [8])

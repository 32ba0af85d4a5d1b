"""Tests the search and the tests of a walk's cause together, with made-up trials side by side."""

from collections import deque
from dataclasses import replace
from functools import cache
from itertools import combinations, count, cycle
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core import findings
from harness.core.effects import Undone
from harness.core.plan import RunSpec, Script
from harness.core.results.findings import Finding
from harness.core.results.harms import Harm
from harness.core.results.sightings import Sighting
from harness.core.units import SECOND
from harness.core.util.chances import chance_of_none, passes_needed
from harness.core.verdict import Anomaly, Verdict
from harness.core.walks import ROUNDS
from harness.debug.course import Course
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.plan_search import PlanSearch
from harness.debug.shrink.trial_log import TrialLog
from harness.debug.shrink.walk_needs import Needs
from harness.debug.shrink.walk_variations import Variations
from harness.debug.walk_plans import steps_in, with_steps
from harness.debug.wanted import Shown, wanted_of
from harness.nemesis.walk.steps import Compact, CrashInWrites, Heal, Miss, Stop
from harness.nemesis.walk.steps.hop import Late
from harness.optional.crashes.diagnoses import unsynced
from harness.runs.plan.prepare import prepare
from harness.series.reduction import repeatable
from tests.support.walks import hop, numbered
from tests.unit.reports import records


@cache
def real_plan():
    plan = prepare(RunSpec(runtime="sim", nemeses=("walk",), nodes=3, time_limit_s=60)).plan
    (walk,) = plan.schedule
    params = {**walk.fault.params, "ways": (*walk.fault.params["ways"], "hold", "stall")}
    walk = replace(walk, fault=replace(walk.fault, params=params))
    return replace(plan, runtime="netns", simulated=False, schedule=(walk,))


def failure_of(plan):
    numbers = tuple(step.number for step in steps_in(plan, "WK1"))
    walk = "WK1" if numbers else ""
    return FailedPlan(plan, SECOND, Script((), ()), walk=walk, before_violation=numbers)


def reduced(steps, result_of, *, jobs=4, syncs=(), closes=False):
    """Takes the trials in turn, as on real nodes. ``closes`` ends the search at its first find."""
    first = failure_of(with_steps(real_plan(), "WK1", numbered(steps)))
    search, running = PlanSearch(first, 1, lambda *_: None, keeps_rate=True), deque()

    def needs():
        return Needs(search.variations, search.trials, syncs)

    while True:
        while len(running) < jobs and (
            trial := search.next() or (search.has_repeated and needs().next())
        ):
            running.append(trial)
        if not running:
            return search, needs()
        trial = running.popleft()
        result = result_of(steps_in(trial.plan, "WK1"), trial.plan)
        result = {True: Shown.SAME, False: Shown.PASSED}.get(result, result)
        search.learn(trial, result, failure_of(trial.plan) if result is Shown.SAME else None)
        search.is_closed = closes and search.has_repeated


def numbers(search):
    return [step.number for step in Variations(search.failure).steps]


ELECTION = [Compact(nodes=(0,)), hop(0, 2, winner=2), Stop(nodes=(2,), way="power"), Heal()]


def forgets_its_term(steps, _plan):
    return {2, 3} <= {step.number for step in steps}


def loses_unsynced_data(steps, _plan):
    return any(step.way == "power" for step in steps)


def test_the_cause_is_the_mildest_form_of_the_needed_steps():
    search, needs = reduced(ELECTION, forgets_its_term)
    assert numbers(search) == [2, 3]
    assert needs.cause == (
        "It needs a majority of n1 and n3, with n3 as its leader (step 1), "
        "and then a clean restart of n3 (step 2)."
    )
    assert [*needs.evidence()] == [
        "Without step 1, 0 of 4 runs failed.",
        "Without step 2, 0 of 4 runs failed.",
    ]
    assert (needs.rate.failed, needs.rate.tried) == (5, 5)


def test_a_milder_step_that_passes_is_the_evidence():
    _, needs = reduced(ELECTION, loses_unsynced_data)
    assert needs.cause == "It needs a power loss of n3 (step 1)."
    assert [*needs.evidence()] == ["When step 1 was only a kill of n3, 0 of 3 runs failed."]


def test_a_step_that_the_search_had_no_time_for_is_not_called_needed():
    def fails(steps, _plan):
        return any(step.way in ("kill", "power") for step in steps)

    search, needs = reduced(ELECTION, fails, jobs=1, closes=True)
    assert numbers(search) == [1, 2, 3]
    assert needs.cause == "It needs a kill of n3 (step 3)."
    assert "A run without step 1 or 2 failed too." in needs.evidence()
    assert "A run failed too when step 3 was only a kill of n3." in needs.evidence()


def test_runs_without_a_verdict_prove_no_cause():
    def result_of(steps, _plan):
        return steps == numbered(ELECTION) or Shown.UNCLEAR

    search, needs = reduced(ELECTION, result_of)
    assert needs.cause == ""
    assert [*needs.evidence()] == [
        "There were too few runs to tell whether it needs step 1, 2 or 3."
    ]
    assert len(search.trials.every) < 40


def test_a_violation_that_never_returns_has_no_cause():
    turns = count()
    _, needs = reduced(ELECTION, lambda *_: next(turns) == 0)
    assert (needs.cause, needs.rate.failed) == ("", 0)


def test_a_rare_violation_is_tested_with_several_rounds():
    turns = count()

    def fails(steps, plan):
        is_lucky = next(turns) == 0 or (steps and ROUNDS in plan.schedule[0].fault.params)
        return bool(is_lucky) and loses_unsynced_data(steps, plan)

    _, needs = reduced([Stop(nodes=(1,), way="power"), Heal()], fails, jobs=1)
    assert needs.cause == "It needs a power loss of n2 (step 1)."
    assert (needs.rate.failed, needs.rate.tried) == (5, 5)


def test_only_the_sync_that_removes_the_violation_is_missing():
    idle, missing = (unsynced(Undone("rename", f"{name}/*", name)) for name in ("wal", "snap"))

    def fails(steps, plan):
        return loses_unsynced_data(steps, plan) and plan.added_syncs != missing.added_syncs

    assert reduced(ELECTION, fails, syncs=[idle, missing])[1].missing_sync == missing
    assert reduced(ELECTION, fails, syncs=[idle])[1].missing_sync is None


def test_a_power_loss_during_work_is_told_from_one_at_rest():
    def is_at_work(step):
        plan = with_steps(real_plan(), "WK1", numbered([step]))
        return Variations(failure_of(plan)).loses_power_at_work

    assert is_at_work(CrashInWrites(nodes=(1,), way="power", point="sync wal"))
    assert is_at_work(Stop(nodes=(1,), way="power", writes=3))
    assert not is_at_work(Stop(nodes=(1,), way="power"))
    assert not is_at_work(CrashInWrites(nodes=(1,), way="kill", point="sync wal"))


@given(st.sets(st.integers(1, 30), min_size=1, max_size=3), st.integers(1, 6))
def test_any_number_of_jobs_finds_exactly_the_needed_steps(needed, jobs):
    steps = [*(Miss(nodes=(1,), way="hold") for _ in range(30)), Heal()]
    search, needs = reduced(
        steps, lambda kept, _: needed <= {step.number for step in kept}, jobs=jobs
    )
    assert numbers(search) == sorted(needed)
    assert needs.cause.count("(step") == len(needed)


@given(st.integers(0, 4), st.integers(0, 4), st.integers(0, 4))
def test_the_chance_of_only_passes_is_that_of_all_placements(failed, more, passed):
    tried = failed + more
    placements = [*combinations(range(tried + passed), failed)]
    early = sum(max(places, default=-1) < tried for places in placements)
    assert chance_of_none(failed, tried, passed) == early / len(placements)


def test_a_rarer_violation_needs_more_passes():
    assert [passes_needed(failed, 5, 0.01, 100) for failed in (5, 3, 1, 0)] == [4, 15, None, None]


def test_details_of_a_step_are_not_called_needed_without_a_test():
    def fails(steps, _plan):
        has_tail = any(getattr(step, "tail", 0) for step in steps)
        return has_tail and (bool(steps[0].late) or Shown.UNCLEAR)

    _, needs = reduced([hop(0, 2, tail=1, late=(Late(0, 2),)), Heal()], fails)
    assert "old messages" in needs.cause
    assert needs.cause.endswith("(step 1, or a milder form of it).")


def trials_with(*runs):
    """Each run is the numbers of its steps, its rounds, and the round that failed, or 0."""
    steps = numbered([Miss(nodes=(1,), way="hold") for _ in range(4)])
    trials = TrialLog("WK1")

    def plan_of(kept, rounds=1):
        return with_steps(real_plan(), "WK1", [steps[number - 1] for number in kept], rounds)

    for kept, rounds, failed_round in runs:
        trial = trials.begin(plan_of(kept, rounds), "")
        trial.shown = Shown.SAME if failed_round else Shown.PASSED
        trial.is_prompt = failed_round == 1
    return Needs(Variations(failure_of(plan_of([1, 2]))), trials, ())


def test_runs_of_the_search_support_a_test_that_has_passed_once():
    whole = [([1, 2], 1, 1), ([1, 2, 3], 1, 1), ([1, 2, 4], 1, 1), ([1, 2, 3, 4], 1, 1)]
    without, test = [([2, 3], 1, 0), ([2, 3, 4], 1, 0)], ([2], 1, 0)
    needs = trials_with(*whole, *without, test)
    assert needs.cause == "It needs a write that n2 misses (step 1)."
    assert "Without step 1, 0 of 3 runs failed." in needs.evidence()
    assert not trials_with(*whole, *without, ([2, 4], 1, 0)).cause
    assert not trials_with(*whole, *without, test, ([2, 4], 1, 1)).cause
    assert not trials_with(*whole, ([3], 1, 0), ([3, 4], 1, 0), test).cause


def test_a_failure_in_a_late_round_says_nothing_about_a_run_of_one_round():
    late = [([1, 2, 3], 5, 4)] * 6
    assert not trials_with(*late, ([2, 3], 1, 0), ([2, 3, 4], 1, 0), ([2], 1, 0)).cause


def test_a_detail_is_not_called_needed_if_a_run_without_it_has_failed():
    crash = CrashInWrites(nodes=(1,), way="power", point="sync wal, after write wal")
    _, needs = reduced([crash, Heal()], lambda steps, _: bool(steps), jobs=1, closes=True)
    assert needs.cause.startswith("It needs a kill of n2 between “write wal” and “sync wal”")
    assert needs.cause.endswith("(step 1, or a milder form of it).")
    assert "only a kill of n2 between “write wal” and “sync wal”, or" in next(needs.evidence())


def ended(kind="", cause=""):
    """A run on real nodes, with a violation of this kind if there is one."""
    if not kind:
        return records.valid()
    result = records.result("linearizable", Verdict.INVALID, "wrong", Anomaly(kind, "", at_ns=5))
    defect = Finding("1234567", "", Harm.of(kind), kind, sightings=(Sighting(kind, cause),))
    ending = replace(records.stale_read().ending, findings=(defect,))
    return replace(records.valid(), results=(result,), ending=ending, faults=())


def reducer_after(
    monkeypatch, cause_of=lambda _: "", kind_of=lambda _: findings.LOST_WRITE, plain=()
):
    """Reduces a lost write whose likely cause is "disk".

    ``plain`` has the results of the trials of a plain run. Other trials without steps pass.
    """
    plain_plan, results = (
        prepare(RunSpec(runtime="sim", nodes=3, time_limit_s=5)).plan,
        cycle(plain),
    )
    monkeypatch.setattr(repeatable, "failure_of", lambda _wanted, plan, _record: failure_of(plan))
    monkeypatch.setattr("harness.optional.crashes.suspects.suspected_syncs", lambda *_, **__: ())
    monkeypatch.setattr(Course, "of", lambda *_: Course())
    original = ended(findings.LOST_WRITE, "disk")
    order = repeatable.Order(original, wanted_of(original))
    first = failure_of(with_steps(real_plan(), "WK1", numbered(ELECTION)))
    first = replace(first, likely=((2,),))
    reduction = repeatable.RepeatableRun(
        first,
        [plain_plan] if plain else [],
        order,
        repeatable.Effort(limit_s=10**6),
        lambda *_: None,
    )
    while plan := reduction.next():
        steps = steps_in(plan, "WK1")
        record = ended(kind_of(steps), cause_of(steps)) if steps else ended()
        if plan.schedule == plain_plan.schedule and next(results):
            record = ended(findings.LOST_WRITE, "disk")
        run = SimpleNamespace(wall_s=5, cut="", exit_code=record.ending.exit_code, sentence="")
        reduction.learn(plan, run, record)
    reduction.close()
    return reduction


def kept(reduction):
    return [step.number for step in reduction.best.steps]


def test_a_smaller_plan_that_failed_only_by_luck_is_given_up(monkeypatch):
    luck = iter([True])

    def kind_of(steps):
        taken = {step.number for step in steps}
        return findings.LOST_WRITE if 3 in taken and (2 in taken or next(luck, False)) else ""

    reduction = reducer_after(monkeypatch, lambda _: "disk", kind_of)
    assert next(luck, None) is None
    assert kept(reduction) == [2, 3]
    assert reduction.needs().rate.failed == reduction.needs().rate.tried >= 5


def test_a_plain_run_that_repeats_needs_no_search(monkeypatch):
    reduction = reducer_after(monkeypatch, lambda _: "disk", plain=[True])
    rate = reduction.needs().rate
    assert (kept(reduction), rate.failed, rate.tried) == ([], 5, 5)
    assert not any(trial.numbers for trial in reduction.search.trials.every)


def test_a_plain_run_that_seldom_fails_gives_way_to_steps(monkeypatch):
    reduction = reducer_after(monkeypatch, lambda _: "disk", plain=[True, *[False] * 9])
    assert kept(reduction) == [2]


def test_a_run_that_has_failed_only_once_is_not_offered(monkeypatch):
    reduction = reducer_after(monkeypatch, kind_of=lambda _: "", plain=[True, *[False] * 99])
    assert reduction.needs().rate.failed == 0
    assert reduction.obstacle().startswith("A shorter run failed once, but not in ")


def test_a_reduction_does_not_slide_to_another_defect(monkeypatch):
    def cause_of(steps):
        return "disk" if loses_unsynced_data(steps, None) else ""

    steps = reducer_after(monkeypatch, cause_of).search.variations.steps
    assert [(step.number, step.way) for step in steps] == [(3, "power")]


def test_a_likely_cause_that_never_returns_does_not_stop_a_reduction(monkeypatch):
    assert numbers(reducer_after(monkeypatch).search) == [2]


def test_a_related_violation_stands_in_unless_it_is_milder(monkeypatch):
    related = reducer_after(monkeypatch, kind_of=lambda _: findings.MISSING)
    assert (numbers(related.search), related.wanted.kind) == ([2], findings.MISSING)
    milder = reducer_after(monkeypatch, kind_of=lambda _: findings.STALE_READ)
    assert not milder.needs()
    assert milder.obstacle() == "Shorter runs showed only other violations."


@pytest.mark.parametrize("other", [findings.STALE_READ, findings.SERVER_CRASHED])
def test_another_violation_neither_shortens_a_run_nor_proves_a_cause(monkeypatch, other):
    def kind_of(steps):
        return findings.LOST_WRITE if forgets_its_term(steps, None) else other

    reduction = reducer_after(monkeypatch, lambda _: "disk", kind_of)
    assert numbers(reduction.search) == [2, 3]
    assert not reduction.needs().cause
    assert not any("failed too" in words for words in reduction.needs().evidence())


@pytest.mark.parametrize("other", [findings.STALE_READ, findings.DOES_NOT_START_AGAIN])
def test_the_rate_of_a_small_run_counts_only_its_own_violation(monkeypatch, other):
    kinds = cycle([findings.LOST_WRITE, other])

    def kind_of(steps):
        return next(kinds) if [step.number for step in steps if step.way] == [2] else ""

    rate = reducer_after(monkeypatch, lambda _: "disk", kind_of).needs().rate
    assert rate.failed >= 2 and abs(rate.begun - 2 * rate.failed) <= 1
    assert rate.tried == (rate.begun if other == findings.STALE_READ else rate.failed)


def test_a_reduction_with_few_trials_says_how_long_it_would_need(monkeypatch):
    reduction = reducer_after(monkeypatch)
    assert not reduction.time_advice()
    del reduction.search.trials.every[4:]
    monkeypatch.setattr(repeatable.time, "monotonic", lambda: reduction._began + 120)
    reduction.effort = repeatable.Effort(limit_s=60)
    assert "only 4 trials. `harness shrink --budget 18m`" in reduction.time_advice()

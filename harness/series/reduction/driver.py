"""Reduces a failed run on real nodes, and tests what it needs, with trials side by side."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from harness.checker.causes.likely import known_facts, shared_guess
from harness.core.findings import Family, family_of
from harness.core.plan import VM, Plan
from harness.core.results.findings import Finding
from harness.core.results.harms import Harm
from harness.core.results.reduction import Reduction, SmallStep
from harness.core.results.setup import Repeats
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import FRESH_READS
from harness.core.walks import story_of, tallies_of
from harness.debug.confirmation import is_vague
from harness.debug.rate import Rate
from harness.debug.repeats import note_shrunk, note_unreduced
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.plain_runs import plain_plans
from harness.debug.shrink.shrink import first_failure
from harness.debug.shrink.stored_result import as_result, copy_run, write_views
from harness.debug.shrink.walk_needs import Needs
from harness.debug.shrink.walk_variations import MOST_ROUNDS, Variations
from harness.debug.walk_plans import steps_in, waiting, with_steps
from harness.debug.wanted import Shown, Wanted
from harness.privacy.public import public, redactor_for
from harness.reports.model import build
from harness.reports.told_steps import proof_events, told_steps
from harness.reports.words import joined, path_words
from harness.runs.triage.steps import store_findings, triage
from harness.series.driver import Budget
from harness.series.reduction.repeatable import OVERTIME, Effort, Order, Reducer
from harness.series.trials import run_trials
from harness.store.run import save_judgement
from harness.store.scratch import scratch_in
from harness.store.setup import save
from harness.suite_results.accepted import Accepted

INTERRUPTED = "The reduction was interrupted."
MEASURE_FIRST = "So call `harness confirm` once before the fix."
PATIENCE, LEAST_PATIENCE_S = 3, 5.0
"""Trials wait for a recovery this many times as long as a slow step or a failover has taken."""
SLOW_STEP = 0.75
"""The share of the steps that are quicker. The slowest ones may already suffer from the defect."""


@dataclass(frozen=True, slots=True)
class Reduced:
    """The result of a reduction.

    Attributes:
        record: the stored reduced run. None if no trial has failed.
        failure: that of the reduced run, or else of the original one.
        trials: the number of runs that were begun.
    """

    reduction: Reduction
    record: RunRecord | None
    failure: FailedPlan
    trials: int
    is_interrupted: bool


def is_reducible(record: RunRecord) -> bool:
    """Whether a run was on real nodes, and is no search of crash states."""
    plan = record.plan
    return bool(plan and not (plan.simulated or plan.runtime == VM or plan.searches_crashes))


def reduce_run(
    order: Order,
    effort: Effort,
    out: Path,
    accepted: Accepted,
    observer: Callable[[str, FailedPlan], None] = lambda *_: None,
) -> Reduced:
    """Stores the reduced run in ``out``, even after a Ctrl-C, and tells the original run of it."""
    original, wanted = order.original, order.wanted
    first = first_failure(original, wanted)
    recovery_s = first.plan.spec.recovery_timeout_s
    patience_s = min(recovery_s, _patience_s(original, wanted))
    first = replace(first, plan=waiting(first.plan.allowed(effort.yes), patience_s))
    reducer = Reducer(first, plain_plans(first), order, effort, observer)
    budget, is_interrupted = Budget(time.time() + OVERTIME * effort.limit_s), False
    damage = ""
    with scratch_in(out) as scratch:
        try:
            damage = run_trials(
                reducer, first.plan, scratch, accepted, jobs=effort.jobs, budget=budget
            )
        except KeyboardInterrupt:
            is_interrupted = True
        reducer.close()
        wanted, best, needs = reducer.wanted, reducer.best, reducer.needs()
        trials = len(reducer.search.trials.every)
        # The user of `harness shrink` gets what there is, if they have ended it early.
        is_ended = is_interrupted or damage or 0 < effort.most <= trials
        if not (best and needs and (needs.rate.failed or (is_ended and not needs.rate.tried))):
            obstacle = damage or f"{reducer.obstacle()} {reducer.time_advice()}".rstrip()
            reduction = Reduction(INTERRUPTED if is_interrupted else obstacle)
            note_unreduced(original, reduction)
            return Reduced(reduction, None, first, trials, is_interrupted)
        failure = best.failure
        plan = waiting(_repeating(failure, needs), recovery_s)
        plan = as_result(plan, path_words(original.folder))
        record = copy_run(reducer.record_of(failure).folder, plan, out, order.began)
    rate, notes = needs.rate, list[str]()
    is_impatient = patience_s < recovery_s and family_of(wanted.kind) == Family.OUTAGE
    if is_impatient:
        notes.append(f"These runs waited {patience_s:g} s for a recovery, not {recovery_s:g} s.")
    if is_vague(rate):
        notes += "Too few runs have failed to confirm a fix quickly.", MEASURE_FIRST
    if is_interrupted:
        notes.append(INTERRUPTED)
    elif is_vague(rate) and (advice := reducer.time_advice()):
        notes.append(advice)
    reduction = Reduction(
        folder=str(record.folder.relative_to(out)),
        rounds=needs.rounds,
        missing_sync=needs.missing_sync,
        cause=needs.cause,
        evidence=(*needs.evidence(), *notes),
        failed=needs.rate.failed,
        tried=needs.rate.tried,
        plain="" if failure.walk else _plain_words(plan),
    )
    if damage:
        rate, reduction = Rate(), Reduction(folder=reduction.folder, evidence=(damage,))
    record = _with_finding(replace(record, repeats=Repeats(reduction=reduction)), order, accepted)
    reduction = _with_story(reduction, record, failure, wanted)
    if not (reduction.cause or reduction.missing_sync):
        guess = shared_guess(record, wanted.anomalies(record)[0], order.known)
        guess = public(guess, redactor_for(plan.spec, record.secrets))
        facts = reduction.facts.replace(f"{guess} ", "") if guess else reduction.facts
        reduction = replace(reduction, guess=guess, facts=facts)
    repeats = Repeats(reduction=reduction, patience_s=patience_s if is_impatient else 0)
    record = replace(record, repeats=repeats)
    save(record.folder, record.repeats)
    write_views(record)
    note_shrunk(original, record, rate, is_same_code=order.began is not None)
    return Reduced(reduction, record, failure, trials, is_interrupted)


def _plain_words(plan: Plan) -> str:
    faults = " and ".join(plan.spec.nemeses)
    return (
        f"{f'the fault {faults}' if faults else 'no fault'} in {plan.spec.time_limit_s:g} s of load"
    )


def _with_story(
    reduction: Reduction, record: RunRecord, failure: FailedPlan, wanted: Wanted
) -> Reduction:
    """Shows all steps before the violation, without the facts that an earlier step has."""
    report, steps, told = build(record), [], set[str]()
    for step in told_steps(report)[: len(failure.before_violation)]:
        new = tuple(fact for fact in step.facts if fact not in told)
        told.update(new)
        steps.append(SmallStep(step.number, step.sentence, new))
    if Variations(failure).is_late:
        reduction = replace(reduction, length=len(Variations(failure).steps))
    known = known_facts(record, wanted.anomalies(record)[0])
    facts = [public(known, redactor_for(failure.plan.spec, record.secrets))]
    if steps and (others := [words for _, words in proof_events(report) if words not in told]):
        facts.insert(0, f"Outside these steps, {joined(tuple(others), 'and')}.")
    return replace(reduction, steps=tuple(steps), facts=" ".join(filter(None, facts)))


def _with_finding(record: RunRecord, order: Order, accepted: Accepted) -> RunRecord:
    """Guesses vary between runs, so the reduced run keeps the id that the user already knows."""
    record = replace(record, ending=replace(record.ending, cause=None, findings=()))
    record = store_findings(triage(record, accepted))
    own, known = record.ending.own, order.known
    if own and known and not own.is_tested and _are_alike(known, own):
        other_ids = tuple(sorted({own.id, *own.other_ids} - {known.id}))
        same = replace(own, id=known.id, other_ids=other_ids)
        others = (one for one in record.ending.findings if one.id not in (own.id, known.id))
        record = replace(record, ending=replace(record.ending, findings=(same, *others)))
        save_judgement(record.folder, record.ending, record.results, record.digest)
    return record


def _are_alike(known: Finding, own: Finding) -> bool:
    return Wanted("", known.symptom).shown_as(own.symptom) is Shown.SAME


def _patience_s(original: RunRecord, wanted: Wanted) -> float:
    """Otherwise each trial whose cluster stops serving would use up most of the time.

    Under a weak promise, the same limit is also the time in which the copies have to agree.
    """
    lengths_ns = sorted(scene.ended_ns - scene.began_ns for scene in story_of(original.faults)[:-1])
    is_strong = original.plan is not None and original.plan.spec.promise in FRESH_READS
    if not (is_strong or Harm.of(wanted.kind) is Harm.NO_SERVICE):
        return float("inf")
    # Without steps, only the first start shows how slow the servers are.
    lengths_ns = lengths_ns or [-min((phase.start for phase in original.phases), default=0)]
    failovers_ns = (tally.failover_ns for tally in tallies_of(original.faults))
    slow_ns = max(lengths_ns[int(SLOW_STEP * len(lengths_ns))], *failovers_ns, 0)
    return max(LEAST_PATIENCE_S, round(PATIENCE * slow_ns / SECOND))


def _repeating(failure: FailedPlan, needs: Needs) -> Plan:
    """Later runs take as many rounds as those that have measured the rate, or else the most."""
    rounds = needs.rounds if needs.rate.tried else MOST_ROUNDS
    steps = steps_in(failure.plan, failure.walk)
    return with_steps(failure.plan, failure.walk, steps, rounds) if steps else failure.plan

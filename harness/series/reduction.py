"""Reduces a failed walk on real nodes, and tests what it needs, with trials side by side."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.findings import Family, family_of
from harness.core.plan import VM, Plan
from harness.core.results.defects import Defect, Harm, Sighting
from harness.core.results.likeness import Likeness, is_repetition, likeness
from harness.core.results.reduction import Reduction, SmallStep
from harness.core.results.setup import Repeats
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import FRESH_READS
from harness.core.walks import story_of, walks_of
from harness.debug.recurrence import Result, are_related, recurrence
from harness.debug.repeats import note_shrunk, note_unreduced
from harness.debug.shrink.shrink import TRIALS, Signature, first_failure, worst_violation
from harness.debug.shrink.shrinking import Failure
from harness.debug.shrink.smallest import as_result, copy_run, write_views
from harness.debug.shrink.walk_needs import Needs
from harness.debug.shrink.walk_plans import steps_in, with_steps
from harness.debug.shrink.walk_shrinking import GUESS, WalkSearch
from harness.debug.shrink.walk_trials import WalkTrial
from harness.debug.shrink.walk_variations import MOST_ROUNDS, Variations
from harness.nemesis.walk.steps import stride_of
from harness.reports.told_steps import told_steps
from harness.reports.words import counted, path_words
from harness.runs.crashes.suspects import suspected_syncs
from harness.runs.triage.steps import SERIES, triage
from harness.series.driver import Budget
from harness.series.trials import run_trials
from harness.store.run import save_judgement
from harness.store.setup import save
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import RunSummary, Share

INTERRUPTED = "The reduction was interrupted."
TESTS_SHARE, TESTABLE = 0.45, 4
"""The share of the time for the tests. If more steps are left by then, the tests get it on top."""
PATIENCE, LEAST_PATIENCE_S = 3, 5.0
"""Trials wait for a recovery this many times as long as a slow step of the original walk."""
SLOW_STEP = 0.75
"""The share of the steps that are quicker. The slowest ones may already suffer from the defect."""


@dataclass(frozen=True, slots=True)
class Order:
    """A failed walk, and the violation that its small run must have.

    Attributes:
        finding: the finding of a suite, whose id the small run gets.
        began: when that suite began. Its folders are named after this time.
    """

    original: RunRecord
    wanted: Signature
    finding: Defect | None = None
    began: datetime | None = None


@dataclass(frozen=True, slots=True)
class Effort:
    """The limits of a reduction. ``each`` and ``most`` are those of :class:`Trials`."""

    limit_s: float
    jobs: int = 0
    each: int = TRIALS
    most: int = 0
    yes: bool = False


@dataclass(frozen=True, slots=True)
class Reduced:
    """The result of a reduction.

    Attributes:
        record: the stored small run. None if no trial has failed.
        failure: that of the small run, or else of the original one.
        trials: the number of runs that were begun.
    """

    reduction: Reduction
    record: RunRecord | None
    failure: Failure
    trials: int
    is_interrupted: bool


def is_reducible(record: RunRecord) -> bool:
    """Whether a run is a walk on real nodes."""
    plan = record.plan
    return bool(plan and not (plan.simulated or plan.runtime == VM) and walks_of(record.faults))


def reduce_walk(
    order: Order,
    effort: Effort,
    out: Path,
    accepted: Accepted,
    observer: Callable[[str, Failure], None] = lambda *_: None,
) -> Reduced:
    """Stores the small run in ``out``, even after a Ctrl-C, and tells the original run of it."""
    original, wanted = order.original, order.wanted
    first = first_failure(original, wanted)
    recovery_s = first.plan.spec.recovery_timeout_s
    patience_s = min(recovery_s, _patience_s(original, wanted))
    first = replace(first, plan=_waiting(first.plan.allowed(effort.yes), patience_s))
    reducer = _Reducer(first, wanted, effort, observer)
    budget, is_interrupted = Budget(time.time() + (1 + TESTS_SHARE) * effort.limit_s), False
    with TemporaryDirectory(prefix="harness-") as scratch:
        try:
            run_trials(
                reducer, first.plan, Path(scratch), accepted, jobs=effort.jobs, budget=budget
            )
        except KeyboardInterrupt:
            is_interrupted = True
        failure, trials = reducer.search.failure, len(reducer.search.trials.every)
        if not (needs := reducer.needs()):
            reduction = Reduction(INTERRUPTED if is_interrupted else reducer.obstacle())
            note_unreduced(original, reduction)
            return Reduced(reduction, None, failure, trials, is_interrupted)
        plan = as_result(_waiting(_repeating(failure), recovery_s), path_words(original.folder))
        record = copy_run(reducer.smallest.folder, plan, out, order.began)
    evidence = [*needs.evidence(), *_round_words(failure)]
    share = Share(needs.rate.failed, needs.rate.tried)
    if patience_s < recovery_s and family_of(wanted.kind) == Family.OUTAGE:
        share = Share(0, 0)  # With more time the cluster may recover, which would look like a fix.
        evidence.append(
            f"These runs waited {patience_s:g} s for a recovery, not {recovery_s:g} s. "
            "So call `harness confirm` once before the fix."
        )
    evidence += [INTERRUPTED] if is_interrupted else []
    reduction = Reduction(
        folder=str(record.folder.relative_to(out)),
        rounds=needs.rounds,
        missing_sync=needs.missing_sync,
        cause=needs.cause,
        evidence=tuple(evidence),
        failed=needs.rate.failed,
        tried=needs.rate.tried,
    )
    record = _with_finding(replace(record, repeats=Repeats(reduction=reduction)), order, accepted)
    evidence += _doubts(record.ending.own, order.finding)
    reduction = replace(reduction, steps=_steps(record, failure), evidence=tuple(evidence))
    record = replace(record, repeats=Repeats(reduction=reduction))
    save(record.folder, record.repeats)
    write_views(record)
    note_shrunk(original, record, share)
    return Reduced(reduction, record, failure, trials, is_interrupted)


def is_example(record: RunRecord, wanted: Signature) -> bool:
    """Whether a run has the wanted violation, and its report is about the same defect.

    The worst violation may follow from it: a server that does not start has also crashed.
    """
    if not (wanted.anomalies(record) and (worst := worst_violation(record))):
        return False
    near = likeness(Sighting(wanted.kind), Sighting(worst.kind), in_one_run=True)
    return near >= Likeness.FOLLOWS or are_related(worst.kind, wanted.kind)


def _round_words(failure: Failure) -> Iterator[str]:
    if Variations(failure).is_late:
        stride = stride_of(steps_in(failure.plan, failure.walk))
        yield f"This run failed in round {max(failure.before_violation) // stride + 1}."
        yield f"Each round adds {stride} to the numbers of its steps."


def _doubts(own: Defect | None, known: Defect | None) -> Iterator[str]:
    """If a system has several defects with one symptom, fewer steps may show another of them."""
    if own and known and known.id == own.id and known.cause_id not in ("", own.cause_id):
        yield "The title is a guess from the original run. These steps may show another defect."


def _steps(record: RunRecord, failure: Failure) -> tuple[SmallStep, ...]:
    """Earlier rounds are left out."""
    shown = [number for number in failure.before_violation if number >= failure.offset]
    told = (step for step in told_steps(record) if step.number in shown)
    return tuple(SmallStep(step.number, step.sentence, step.facts) for step in told)


def _with_finding(record: RunRecord, order: Order, accepted: Accepted) -> RunRecord:
    """Guesses vary between runs, so the small run keeps the id that the user already knows."""
    record = replace(record, ending=replace(record.ending, cause=None, defects=()))
    record = triage(record, accepted, SERIES)
    own, known = record.ending.own, order.finding or order.original.ending.own
    if own and known and not own.is_tested and is_repetition(known.symptom, own.symptom):
        other_ids = tuple(sorted({own.id, *own.other_ids} - {known.id}))
        same = replace(own, id=known.id, title=known.title, other_ids=other_ids)
        others = (one for one in record.ending.defects if one.id not in (own.id, known.id))
        record = replace(record, ending=replace(record.ending, defects=(same, *others)))
        save_judgement(record.folder, record.ending, record.results, record.digest)
    return record


def _patience_s(original: RunRecord, wanted: Signature) -> float:
    """Otherwise each trial whose cluster stops serving would use up most of the time.

    Under a weak promise, the same limit is also the time in which the copies have to agree.
    """
    lengths_ns = sorted(scene.ended_ns - scene.began_ns for scene in story_of(original.faults)[:-1])
    is_strong = original.plan is not None and original.plan.spec.promise in FRESH_READS
    if not lengths_ns or not (is_strong or Harm.of(wanted.kind) is Harm.NO_SERVICE):
        return float("inf")
    slow_ns = lengths_ns[int(SLOW_STEP * len(lengths_ns))]
    return max(LEAST_PATIENCE_S, round(PATIENCE * slow_ns / SECOND))


def _waiting(plan: Plan, recovery_s: float) -> Plan:
    return replace(plan, spec=replace(plan.spec, recovery_timeout_s=recovery_s))


def _repeating(failure: Failure) -> Plan:
    steps = steps_in(failure.plan, failure.walk)
    return with_steps(failure.plan, failure.walk, steps, MOST_ROUNDS) if steps else failure.plan


class _Reducer:
    """First searches, and then tests. The tests also use the processes that the search leaves."""

    def __init__(
        self,
        first: Failure,
        wanted: Signature,
        effort: Effort,
        observer: Callable[[str, Failure], None],
    ) -> None:
        self.search = WalkSearch(first, effort.each, observer, repeats=True)
        self._wanted, self._effort = wanted, effort
        self._began, self._closed_s = time.monotonic(), 0.0
        self._pending: dict[int, WalkTrial] = {}
        self._records: list[tuple[Failure, RunRecord]] = []
        self._error = ""

    @property
    def smallest(self) -> RunRecord:
        return next(record for found, record in self._records if found is self.search.failure)

    def needs(self) -> Needs | None:
        """None until a trial has failed."""
        if not self.search.has_repeated:
            return None
        varied, record = self.search.variations, self.smallest
        is_at_work = varied.loses_power_at_work
        syncs = suspected_syncs(record, self._wanted.anomalies(record)[0], only_folders=is_at_work)
        return Needs(varied, self.search.trials, syncs)

    def obstacle(self) -> str:
        """Why no trial has failed."""
        results = [trial.result for trial in self.search.trials.every]
        if passed := results.count(Result.PASSED):
            return f"The violation did not show in {counted(passed, 'shorter run')}."
        return f"No shorter run had a verdict. {self._error or 'The time was too short.'}"

    def next(self) -> Plan | None:
        search, effort, used_s = self.search, self._effort, time.monotonic() - self._began
        is_small = len(search.variations.steps) <= TESTABLE
        search_s = effort.limit_s * (1 - TESTS_SHARE if is_small else 1)
        if not search.is_closed and search.has_repeated and used_s > search_s:
            search.is_closed, self._closed_s = True, used_s
        if self._is_over() or 0 < effort.most <= len(search.trials.every):
            return None
        trial = search.next()
        if not trial and (needs := self.needs()):
            trial = needs.next()
        if not trial:
            return None
        self._pending[id(trial.plan)] = trial
        return trial.plan

    def _is_over(self) -> bool:
        limit_s = self._effort.limit_s
        return time.monotonic() - self._began > max(limit_s, self._closed_s + TESTS_SHARE * limit_s)

    def learn(self, plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        trial, found = self._pending.pop(id(plan)), None
        result = recurrence(self._wanted.kind, record)
        if result is Result.PASSED and run.cut:
            result = Result.UNCLEAR
        elif result is Result.UNCLEAR and not run.cut:
            self._error = run.sentence
        if record and result is Result.FAILED and is_example(record, self._wanted):
            found = self._wanted.failure(plan, record)
            self._records.append((found, record))
        self.search.learn(trial, result, found)
        # A long guess is of no use any more once the time is over.
        is_awaited = any(other.change != GUESS for other in self._pending.values())
        return self._is_over() and self.search.has_repeated and not is_awaited

"""Tests what a small failed walk needs, by leaving out or softening each of its steps.

A step is needed if no run failed without it, and if chance is an unlikely reason for this. If only
a milder form of the step passes, that proves the same, and says more.

Runs are slow, so those of the search count too, if they had all steps of a test and further ones.
But further steps may hide a violation, so the test itself must also have passed once.

If the run passes on a disk that makes a further sync, the server lacks this sync.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from harness.core.plan import Plan
from harness.core.results.crash_findings import Diagnosis
from harness.core.util.chances import chance_of_none
from harness.core.wording import listed
from harness.debug.confirmation import LONGEST_MEASUREMENT, runs_needed
from harness.debug.rate import Rate
from harness.debug.shrink.trial_log import Trial, TrialLog, rate_of
from harness.debug.shrink.walk_proposals import REPETITION
from harness.debug.shrink.walk_variations import Variations
from harness.nemesis.walk.steps import Step
from harness.nemesis.walk.ways import CUT, HOLD, RESET
from harness.reports.words import counted

REPETITIONS = 5
"""The least number of runs that measure how often the small walk fails."""
MOST_RUNS = LONGEST_MEASUREMENT
FEW_PASSES = 8
"""If a fix would need more passes, further runs measure the rate."""
UNLIKELY = 0.05
"""This chance of a coincidence is enough for a claim."""
VERY_UNLIKELY = 0.01
"""Spare time is used to reach this. A missing sync needs it, because it gives the finding an id."""
FEWEST_PASSES = 3
"""A walk has many tests, so two passes in a row occur too often by chance."""
MOST_SYNCS = 3


@dataclass(frozen=True, slots=True)
class _Test:
    """A plan with ``milder`` in the place of ``step``, or else without it, or with a sync."""

    plan: Plan
    step: Step | None = None
    milder: Step | None = None


class _Outcome(NamedTuple):
    """How likely the passes of a test are if its change does not matter, and their number."""

    chance: float
    passed: int = 0


def _compared(failed: int, whole: Rate, changed: Rate, *, hopes: bool) -> _Outcome:
    """Compares the runs with a change to those without it, of which ``failed`` have failed.

    If it ``hopes``, pending runs pass with the change, and fail without it.
    """
    passed = changed.passed
    tried = whole.tried
    if hopes:
        passed += changed.pending
        failed += whole.pending
        tried += whole.pending
    if changed.failed or passed < FEWEST_PASSES:
        return _Outcome(chance=1)
    return _Outcome(chance_of_none(failed, tried, passed), passed)


class Needs:
    """Chooses the trials for the failure of a trial, and says what they have shown.

    ``syncs`` are those that its server may lack, the most likely first.
    """

    def __init__(self, varied: Variations, trials: TrialLog, syncs: Sequence[Diagnosis]) -> None:
        self.failure = varied.failure
        self._varied = varied
        self._trials = trials
        self._tests = {step: [*self._tests_of(step)] for step in self._varied.steps}
        self._fixes = {
            sync: _Test(self._varied.same().with_syncs(sync.added_syncs))
            for sync in syncs[:MOST_SYNCS]
        }

    def _tests_of(self, step: Step) -> Iterator[_Test]:
        """Yields a test for each milder form of a step, and at last the test without the step."""
        yield from (_Test(plan, step, milder) for milder, plan in self._varied.softer(step))
        yield _Test(self._varied.without(step), step)

    def _number(self, step: Step) -> int:
        """The number of a step in the reduced run's story, or 0 if the story lacks it.

        The round with the violation is preferred to the first round.
        """
        taken = self.failure.before_violation
        for planned in (self.failure.offset + step.number, step.number):
            if planned in taken:
                return taken.index(planned) + 1
        return 0

    @property
    def _measured(self) -> Variations:
        """The variations that give the rate: with one round, if no run with several has counted."""
        has_runs = self._trials.counts(self._varied.same()).tried
        return self._varied if has_runs else Variations(self.failure)

    @property
    def rate(self) -> Rate:
        """The repetitions of the small walk."""
        return self._trials.counts(self._measured.same())

    @property
    def rounds(self) -> int:
        """Those of the runs in :attr:`rate`."""
        return self._measured.rounds()

    def next(self) -> Trial | None:
        """Begins a trial. None if none is left, at least until another one has ended."""
        same = self._varied.same()
        rate = self._trials.counts(same)
        test = None
        if rate.begun >= REPETITIONS:
            test = next(filter(self._has_room, self._due()), None)
        if test and self._trials.counts(test.plan).begun < rate.begun:
            return self._trials.begin(test.plan, "a test")
        # A test gets no more runs than the repetitions with which it is compared.
        needs_more = test is not None or _is_vague(rate) or _is_short(rate)
        if rate.begun < (MOST_RUNS if needs_more else REPETITIONS):
            return self._trials.begin(same, REPETITION)
        return None

    def _has_room(self, test: _Test) -> bool:
        """Whether a test may begin a run. Until one has passed, it gets only one at a time."""
        counts = self._trials.counts(test.plan)
        return bool(counts.passed) or not counts.pending

    def _due(self) -> Iterator[_Test]:
        """Yields the tests that need further runs, the most urgent first.

        The tests of syncs come first. Then follows one test for each step that has no proof yet,
        and at last all tests whose results could become more certain.
        """
        if not self.missing_sync:
            for fix in self._fixes.values():
                if not self._has_failed(fix) and self._is_open(fix, VERY_UNLIKELY):
                    yield fix
        possible = [self._possible(step) for step in sorted(self._tests, key=_rank)]
        for tests in possible:
            if tests and all(self._is_open(test, UNLIKELY) for test in tests):
                yield tests[0]
        for enough in (UNLIKELY, VERY_UNLIKELY):
            for tests in possible:
                milder = [test for test in tests if test.milder]
                yield from (test for test in milder or tests if self._is_open(test, enough))

    def _is_open(self, test: _Test, enough: float) -> bool:
        """Whether further runs may bring the chance of a coincidence down to ``enough``."""
        counts = self._trials.counts(test.plan)
        is_mostly_unclear = counts.unclear + counts.related > counts.passed + 1
        if is_mostly_unclear or counts.begun >= MOST_RUNS:
            return False
        return self._outcome(test, hopes=True).chance > enough

    def _possible(self, step: Step) -> list[_Test]:
        """The tests that can still show that a step is needed."""
        tests = self._tests[step]
        if self._is_needless(step):
            return []
        return [test for test in tests if not self._has_failed(test)]

    def _is_needless(self, step: Step) -> bool:
        """Whether a run without this step has failed too."""
        *_, without_step = self._tests[step]
        return self._has_failed(without_step)

    def _has_failed(self, test: _Test) -> bool:
        return bool(self._trials.counts(test.plan).failed)

    def _proofs(self, step: Step) -> list[_Test]:
        """The tests that show that a step is needed. Leaving it out says the least."""
        proofs = [test for test in self._possible(step) if self._chance(test) <= UNLIKELY]
        return [test for test in proofs if test.milder] or proofs

    def _chance(self, test: _Test) -> float:
        return self._outcome(test).chance

    def _outcome(self, test: _Test, *, hopes: bool = False) -> _Outcome:
        """Compares a test with the repetitions, and with larger runs. Returns the clearer result.

        With ``hopes``, pending runs count as if they supported the claim.
        """
        trials = self._trials
        whole = trials.counts(self._varied.same())
        changed = trials.counts(test.plan)
        exact = _compared(whole.failed, whole, changed, hopes=hopes)
        has_own_pass = trials.has_passed(test.plan) or (hopes and changed.pending)
        if not (test.step and has_own_pass):
            return exact
        return min(exact, self._with_larger_runs(test, hopes=hopes))

    def _with_larger_runs(self, test: _Test, *, hopes: bool) -> _Outcome:
        """Compares all runs that had the test's step with all that had only the other steps.

        These runs differ in their numbers of rounds, so only failures in the first round count.
        """
        with_step = self._trials.with_all_of(self._varied.same())
        without = self._trials.with_all_of(test.plan, lacking=test.step)
        if any(trial.is_chosen for trial in without):  # It has failed without the step.
            return _Outcome(chance=1)
        failed_at_once = sum(trial.is_prompt and not trial.is_chosen for trial in with_step)
        return _compared(failed_at_once, rate_of(with_step), rate_of(without), hopes=hopes)

    @property
    def missing_sync(self) -> Diagnosis | None:
        """The sync with which the violation is gone, if the tests have found one."""
        found = (sync for sync, fix in self._fixes.items() if self._chance(fix) <= VERY_UNLIKELY)
        return next(found, None)

    @property
    def cause(self) -> str:
        """A sentence with the steps that are needed. Empty if the tests have shown none."""
        if not self.failure.plan.schedule:
            return "It needs no fault."
        needed = [
            f"{self._varied.subject(self._mildest(step))} ({self._name(step)})"
            for step in self._tests
            if self._proofs(step)
        ]
        return f"It needs {', and then '.join(needed)}." if needed else ""

    def _name(self, step: Step) -> str:
        """Names a needed step, with a caveat if the tests leave open which form of it is enough."""
        milder = (test for test in self._possible(step) if test.milder)
        has_untested_form = any(self._chance(test) > UNLIKELY for test in milder)
        name = f"step {self._number(step)}"
        if has_untested_form or len(self._enough(step)) > 1:
            return f"{name}, or a milder form of it"
        return name

    def _mildest(self, step: Step) -> Step:
        return next(iter(self._enough(step)), step)

    def _enough(self, step: Step) -> list[Step]:
        """The milder forms with which a run has failed."""
        return [test.milder for test in self._tests[step] if test.milder and self._has_failed(test)]

    def evidence(self) -> Iterator[str]:
        """A sentence for each test with a result, and one for the steps that have none."""
        if sync := self.missing_sync:
            yield f"When the disk added the missing sync, {self._passes(self._fixes[sync])}."
        untested: list[int] = []
        needless: list[int] = []
        for step in self._tests:
            number = self._number(step)
            if self._is_needless(step):
                needless.append(number)
                continue
            yield from self._evidence_for(step)
            if number and not self._proofs(step):
                untested.append(number)
        if needless:
            yield f"A run without step {_either(needless)} failed too."
        if untested:
            yield f"There were too few runs to tell whether it needs step {_either(untested)}."

    def _evidence_for(self, step: Step) -> Iterator[str]:
        """Yields sentences about the forms of a step that have failed, and about its proofs."""
        name = f"step {self._number(step)}"
        if enough := [self._varied.subject(milder) for milder in self._enough(step)]:
            yield f"A run failed too when {name} was only {', or '.join(enough)}."
        for test in self._proofs(step):
            if test.milder:
                milder = self._varied.subject(test.milder)
                yield f"When {name} was only {milder}, {self._passes(test)}."
            else:
                yield f"Without {name}, {self._passes(test)}."

    def _passes(self, test: _Test) -> str:
        return f"0 of {counted(self._outcome(test).passed, 'run')} failed"


def _is_vague(rate: Rate) -> bool:
    """Whether a fix would need many passes, even if all pending runs fail."""
    if not rate.failed:
        return False
    needed = runs_needed(rate + Rate(failed=rate.pending))
    return needed is None or needed > FEW_PASSES


def _is_short(rate: Rate) -> bool:
    """Whether too few repetitions have counted, although most do."""
    return rate.tried + rate.pending < REPETITIONS and rate.unclear <= rate.tried


def _rank(step: Step) -> tuple[bool, int]:
    """Sorts the steps that harm a server first, and among these the latest, which say the most."""
    only_hits_links = step.ways <= {HOLD, CUT, RESET}
    return only_hits_links, -step.number


def _either(numbers: Sequence[int]) -> str:
    return listed([*map(str, sorted(numbers))], "or")

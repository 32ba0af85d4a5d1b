"""Repeats a failed run side by side, until it is clear whether a fix has removed its violation."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from math import ceil
from pathlib import Path

from harness import reports
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.modes import mode_of_run
from harness.core.plan import VM, Plan
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.util.rng import derive
from harness.core.verdict import ExitCode
from harness.debug.calm_run import calm_plan, why_no_write
from harness.debug.confirmation import (
    LONGEST_MEASUREMENT,
    MEASURING,
    Answer,
    Tally,
    is_vague,
    runs_needed,
)
from harness.debug.course import has_written
from harness.debug.rate import Rate
from harness.debug.repeats import add_replays, is_same_system
from harness.debug.shrink.plan_edits import stretched
from harness.debug.shrink.stored_result import copy_run
from harness.debug.todays_plan import todays_plan
from harness.debug.walk_plans import waiting
from harness.debug.wanted import Judged, Shown, Wanted, wanted_of
from harness.reports.words import budget_words, counted
from harness.runs.permission import confirm_run
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.runs.setup.tested_code import digest_now
from harness.runs.triage.steps import store_findings, triage, with_findings
from harness.series.crowding import Crowding
from harness.series.driver import Budget
from harness.series.trials import TrialOptions, at_a_time, run_once_only, run_trials
from harness.store.accepted import accepted_for
from harness.store.scratch import scratch_in
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import RunSummary

_WORDS = {Shown.SAME: "failed", Shown.RELATED: "failed in another way", Shown.PASSED: "passed"}
_SEEDS = 10**7
LONGEST_LOAD_S = 600
FEWEST_RUNS = 4
"""If all of these fail, the rate is good enough."""
START_S = 3.0
"""The usual time that a run needs for its processes and its checks."""
SIMULATION_S = 1.0
"""The usual time of a simulated run."""
NO_RATE = (
    "The trials give no rate, because the project's files or the options have changed since this "
    "run. Make it again with `harness replay` before the fix, and keep logs outside the project."
)


@dataclass(slots=True)
class Repetitions:
    """The runs of a confirmation or of a measurement. Each gets a seed that no other one has had.

    Attributes:
        example: a run with the violation or a related one. ``other`` has an unrelated one.
        doubt: why the last run that does not count has no answer.
        obstacle: why the runs prove no fix and give no rate, as sentences.
        is_unchanged: whether the runs have tested the same options and code as the original.
        is_fresh: whether this command has made the original, so that the code is the same.
        patience_s: how long the original waits for a recovery. Only such an outage is proven.
    """

    original: RunRecord
    wanted: Wanted
    plan: Plan
    tally: Tally
    say: Callable[[str], None]
    is_unchanged: bool = True
    example: RunRecord | None = None
    other: RunRecord | None = None
    doubt: str = ""
    obstacle: str = ""
    is_interrupted: bool = False
    _has_written: bool = False
    _begun: int = 0
    patience_s: float = 0.0
    is_fresh: bool = False
    _running: Crowding = field(init=False)
    _jobs: int = 1

    def __post_init__(self) -> None:
        self._running = Crowding(self.say)

    @property
    def answer(self) -> Answer:
        if self.example:
            return Answer.STILL_THERE
        return Answer.CANNOT_TELL if self.obstacle else self.tally.answer

    @property
    def measured(self) -> Rate:
        """What the runs say about the rate of the original's system."""
        return self.tally.measured if self.is_unchanged and not self.obstacle else Rate()

    def run(self, scratch: Path, accepted: Accepted, jobs: int) -> None:
        """Makes the runs. A Ctrl-C only ends them."""
        try:
            self._jobs = at_a_time(self.plan, jobs)
            self.say(f"This takes about {self._duration()}.")
            options = TrialOptions(accepted=accepted, jobs=jobs, say=self.say)
            damage = run_trials(self, self.plan, scratch, options)
            self.obstacle = damage or self.obstacle
            if self.answer is Answer.FIXED:
                self._check_fix(scratch, accepted)
        except KeyboardInterrupt:
            self.is_interrupted = True
            self.obstacle = "" if self.example else "The runs were interrupted."

    def _duration(self) -> str:
        """The time of the missing runs, if each takes as long as the original with its set-up."""
        original = self.original
        assert original.plan
        longer_s = self.plan.spec.time_limit_s - original.plan.spec.time_limit_s
        began_ns = min((phase.start for phase in original.phases), default=0)
        real_s = (original.duration_ns - began_ns) / SECOND + max(0, longer_s)
        run_s = SIMULATION_S if self.plan.simulated else real_s + START_S
        batches = ceil(self.tally.missing / self._jobs)
        return budget_words(ceil(batches * run_s))

    def _check_fix(self, scratch: Path, accepted: Accepted) -> None:
        """Makes the runs that can disprove a fix, but must not count for the rate."""
        if self.plan.simulated or self.plan.runtime == VM:
            _, record = run_once_only(self.plan, scratch, accepted)  # It has the failed seed.
            if self.wanted.shown_in(record) in (Shown.SAME, Shown.RELATED):
                self.example = record
        if not (self._has_written or self.plan.searches_crashes):
            run, record = run_once_only(calm_plan(self.plan), scratch, accepted)
            self.obstacle = why_no_write(record) if record else run.sentence

    def next(self) -> Plan | None:
        if len(self._running) >= self.tally.missing or not self._running.has_room:
            return None
        return self.with_new_seed()

    def with_new_seed(self) -> Plan:
        """Counts a further run as begun, and returns its plan, which has a new seed."""
        earlier = Rate.stored_in(self.original).tried
        seed = derive(self.plan.spec.seed, f"trial/{earlier}/{self._begun}").randrange(_SEEDS)
        self._begun += 1
        self._running.begin(seed)
        return replace(self.plan, spec=replace(self.plan.spec, seed=seed))

    def learn(self, plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        """Counts a run that has ended. Returns True if the runs so far are enough.

        Raises:
            UsageError: the options are wrong.
            EnvironmentFailure: the run could not take place, and all earlier runs were unclear.
        """
        tally = self.tally
        judged = self.wanted.judge(record)
        is_unclear = judged.shown is Shown.UNCLEAR
        was_crowded = self._running.end(plan.spec.seed, record, is_unclear=is_unclear)
        if run.exit_code is ExitCode.USAGE:
            raise UsageError(run.sentence)
        were_all_unclear = tally.rate.unclear and not tally.rate.tried
        if run.exit_code is ExitCode.ENVIRONMENT and were_all_unclear:
            raise EnvironmentFailure(run.sentence)
        if was_crowded or run.cut:
            return False
        has_lacked_time = self._has_lacked_time(plan, judged)
        if has_lacked_time:
            return False
        tally.add(judged)
        if record and judged.shown in _WORDS:
            self._note(record, judged)
        else:
            self.doubt = f"{judged.shortfall}." if judged.shortfall else run.sentence
            self.say(f"     A run does not count: {self.doubt}")
            if judged.shown is Shown.OTHER:
                self.other = record
        if not self.is_unchanged:
            return bool(tally.failed) or not tally.missing
        return not (tally.missing or len(self._running))  # A rate needs the slower runs too.

    def _note(self, record: RunRecord, judged: Judged) -> None:
        """Prints the result of a run that counts, and keeps the best example of the violation."""
        if self.is_unchanged and not self.is_fresh:
            self.is_unchanged = is_same_system(self.original, record)
        self._has_written |= has_written(record)
        if judged.shown is Shown.SAME or (judged.shown is Shown.RELATED and not self.example):
            self.example = record
        words = _WORDS[judged.shown]
        rounds = self.tally.rounds
        if judged.shown is Shown.PASSED and judged.rounds < rounds:
            words += (
                f", and counts as {judged.rounds}/{rounds} of a pass. Its other rounds went "
                f"differently ({judged.shortfall}), which is no violation, but tests less."
            )
        self.say(f"{self.tally.rate.tried:>3}  {words}")

    def _has_lacked_time(self, plan: Plan, judged: Judged) -> bool:
        """Returns whether a run had too little time to count. Further runs then get more."""
        has_waited_less = self.patience_s > plan.spec.recovery_timeout_s
        if judged.shown is Shown.SAME and has_waited_less:
            self._wait_longer(waited_s=plan.spec.recovery_timeout_s)
            return True
        if not judged.slowness:
            return False
        is_stretched_already = plan.spec.time_limit_s < self.plan.spec.time_limit_s
        if is_stretched_already:
            return True
        factor = max(2, ceil(judged.slowness))
        if self.tally.needed is None or factor * plan.spec.time_limit_s > LONGEST_LOAD_S:
            return False
        # Fewer writes are no proof, because a defect may need a certain amount of data.
        self.plan = stretched(self.plan, factor)
        self.is_unchanged = False
        self.say(
            f"The system is slower: {judged.shortfall}. So further runs last {factor} times as "
            f"long, which takes about {self._duration()}."
        )
        return True

    def _wait_longer(self, waited_s: float) -> None:
        """Lets further runs wait for a recovery as long as the original did."""
        if self.plan.spec.recovery_timeout_s >= self.patience_s:
            return
        self.plan = waiting(self.plan, self.patience_s)
        self.is_unchanged = False
        self.obstacle = (
            f"A run did not serve within {waited_s:g} s, as before the fix. But it did "
            "recover in the runs that waited longer."
        )
        self.say(f"A run did not serve within {waited_s:g} s. Further runs wait longer.")


@dataclass(frozen=True, slots=True)
class Confirmed:
    """The result of a confirmation.

    Attributes:
        failed: a stored run that has the violation, or else another one, if there was any.
        notes: sentences about changes of harness.toml.
    """

    runs: Repetitions
    failed: RunRecord | None
    notes: tuple[str, ...]
    is_warned: bool = False
    """Whether :data:`NO_RATE` was printed before the trials."""


def confirm(
    original: RunRecord, out: Path, jobs: int, say: Callable[[str], None], *, yes: bool = False
) -> Confirmed:
    """Makes the runs. If the system is unchanged, adds them to the original's rate.

    Raises:
        HarnessError: the run has no violation, or its system does not start.
    """
    original = with_findings(original)
    wanted = _wanted(original)
    plan, notes, has_changed = todays_plan(_plan(original, yes=yes))
    confirm_run(prepare_again(plan))
    for note in notes:
        say(note)
    accepted = _of_other_findings(original, accepted_for(plan.spec.config))
    rate = Rate.stored_in(original)
    tally = Tally(runs_needed(rate), original.repeats.rounds or 1)
    is_warned = False
    if tally.needed:
        before = f"It failed in {rate.failed} of {counted(rate.tried, 'run')}"
        say(f"{before}, so a fix needs {counted(tally.needed, 'run')} without it.")
        if is_vague(rate):
            say("Fewer may be enough after a further measurement without the fix.")
    elif has_changed or (original.setup and original.setup.code != digest_now(plan)):
        say(NO_RATE)
        is_warned = True
    runs = Repetitions(original, wanted, plan, tally, say, is_unchanged=not has_changed)
    failed = None
    if short_s := original.repeats.patience_s:  # The rate is that of runs which waited less.
        runs.plan = waiting(plan, short_s)
        runs.patience_s = plan.spec.recovery_timeout_s
    with scratch_in(out) as scratch:
        runs.run(scratch, accepted, jobs)
        if (example := runs.example or runs.other) and example.plan:
            failed = store_findings(triage(copy_run(example.folder, example.plan, out), accepted))
            reports.write_if_possible(failed)
    if not runs.is_interrupted:
        add_replays(original, runs.measured)
    return Confirmed(runs, failed, notes, is_warned)


def measure(
    small: RunRecord,
    wanted: Wanted,
    jobs: int,
    say: Callable[[str], None],
    count: int = MEASURING,
    *,
    yes: bool = False,
) -> Repetitions:
    """Repeats a run that has just failed. The caller stores the rate."""
    plan = plan_of(small, yes=yes)
    runs = Repetitions(
        small, wanted.as_in(small), plan, Tally(None, measuring=count), say, is_fresh=True
    )
    accepted = _of_other_findings(small, accepted_for(plan.spec.config))
    with scratch_in(small.folder.parent) as scratch:
        runs.run(scratch, accepted, jobs)
    return runs


@dataclass(slots=True)
class _Together:
    """The measurements of several findings, which the same runs can show."""

    each: Sequence[Repetitions]
    _begun: int = 0
    _ended: int = 0

    def next(self) -> Plan | None:
        """After the first few runs, one at a time follows while any finding's rate is vague."""
        has_vague_rate = any(is_vague(runs.tally.rate) for runs in self.each)
        have_all_ended = self._ended == self._begun
        is_due = has_vague_rate and have_all_ended and self._begun < LONGEST_MEASUREMENT
        if self._begun >= FEWEST_RUNS and not is_due:
            return None
        self._begun += 1
        return self.each[0].with_new_seed()

    def learn(self, plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        self._ended += 1
        for runs in self.each:
            runs.learn(plan, run, record)
            if run.cut:  # Failed runs end sooner, so the rate would be too high without this one.
                runs.tally.rate += Rate(passed=1)
        return False


def measure_unreduced(
    found: Sequence[RunRecord], out: Path, accepted: Accepted, limit_s: float, jobs: int = 0
) -> None:
    """Repeats the plan of the runs in ``found`` with new seeds, and stores a rate for each run.

    ``found`` has the findings of a search of crash states, or one run that repeats exactly. The
    original seed gives no rate, because any change of the code sends the run another way.
    """
    plan = _plan(found[0], yes=True)
    measuring = partial(Repetitions, plan=plan, say=lambda _: None, is_fresh=True)
    each = [measuring(record, _wanted(record), tally=Tally(None)) for record in found]
    options = TrialOptions(accepted=accepted, jobs=jobs, budget=Budget(time.time() + limit_s))
    with scratch_in(out) as scratch:
        run_trials(_Together(each), plan, scratch, options)
    for runs in each:
        add_replays(runs.original, runs.measured)


def _wanted(original: RunRecord) -> Wanted:
    return replace(wanted_of(original, task="confirm"), varies=True)


def _plan(original: RunRecord, *, yes: bool) -> Plan:
    """The stored files of a crash were written before the fix, so its search is repeated."""
    if original.plan and mode_of_run(original).restores_disks:
        return original.plan.allowed(yes)
    return plan_of(original, yes=yes)


def _of_other_findings(original: RunRecord, accepted: Accepted) -> Accepted:
    """Returns the accepted findings, except the original's own, which the runs must still show."""
    own = original.ending.own
    ids = {own.id, *own.other_ids} if own else set()
    ids |= {entry.id for entry in accepted.entries if entry.guess in ids}
    return Accepted(tuple(entry for entry in accepted.entries if entry.id not in ids))

"""Repeats a failed run side by side, until it is clear whether a fix has removed its violation."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness import reports
from harness.analysis.overload import was_overloaded
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.modes import mode_of_run
from harness.core.plan import VM, Plan
from harness.core.run import RunRecord
from harness.core.util.rng import derive
from harness.core.verdict import ExitCode
from harness.debug.calm_run import calm_plan, why_no_write
from harness.debug.confirmation import MEASURING, MOST_RUNS, Answer, Tally, is_vague, runs_needed
from harness.debug.course import has_written
from harness.debug.rate import Rate
from harness.debug.repeats import add_replays, is_same_system
from harness.debug.shrink.smallest import copy_run
from harness.debug.todays_plan import todays_plan
from harness.debug.wanted import Shown, Wanted, wanted_of
from harness.reports.words import counted
from harness.runs.permission import confirm_run
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.runs.triage.steps import SERIES, triage
from harness.series.trials import run_once_only, run_trials
from harness.store.accepted import accepted_for
from harness.store.scratch import scratch_in
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import RunSummary

_WORDS = {Shown.SAME: "failed", Shown.RELATED: "failed in another way", Shown.PASSED: "passed"}
_SEEDS = 10**7


@dataclass(slots=True)
class Repetitions:
    """The runs of a confirmation or of a measurement. Each gets a seed that no other one has had.

    Attributes:
        example: a run with the violation or a related one. ``other`` has an unrelated one.
        doubt: why the last run that does not count has no answer.
        obstacle: why the runs prove no fix and give no rate, as sentences.
        is_unchanged: whether the runs have seen the same options, files and programs as the
            original.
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
    _pending: dict[int, int] = field(default_factory=dict)
    """For the seed of each run that has not ended, the most runs at a time while it lasted."""
    _at_once: int = MOST_RUNS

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
            self.obstacle = run_trials(self, self.plan, scratch, accepted, jobs=jobs, say=self.say)
            if self.answer is Answer.FIXED:
                self._check_fix(scratch, accepted)
        except KeyboardInterrupt:
            self.is_interrupted = True
            self.obstacle = "" if self.example else "The runs were interrupted."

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
        if len(self._pending) >= min(self.tally.missing, self._at_once):
            return None
        earlier = Rate.stored_in(self.original).tried
        seed = derive(self.plan.spec.seed, f"trial/{earlier}/{self._begun}").randrange(_SEEDS)
        self._begun += 1
        pending = self._pending | {seed: 0}
        self._pending = {one: max(most, len(pending)) for one, most in pending.items()}
        return replace(self.plan, spec=replace(self.plan.spec, seed=seed))

    def learn(self, plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        tally, judged = self.tally, self.wanted.judge(record)
        at_once = self._pending.pop(plan.spec.seed, 1)
        if run.exit_code is ExitCode.USAGE:
            raise UsageError(run.sentence)
        if run.exit_code is ExitCode.ENVIRONMENT and tally.rate.unclear and not tally.rate.tried:
            raise EnvironmentFailure(run.sentence)
        if (
            judged.shown is Shown.UNCLEAR
            and at_once > 1
            and record
            and was_overloaded(record.results)
        ):
            self._make_room(at_once // 2)
            return False
        tally.add(judged)
        if record and judged.shown in _WORDS:
            self.is_unchanged &= is_same_system(self.original, record)
            self._has_written |= has_written(record)
            if judged.shown is Shown.SAME or (judged.shown is Shown.RELATED and not self.example):
                self.example = record
            in_part = f", but in a part of its rounds only: {judged.shortfall}"
            is_partial = judged.shown is Shown.PASSED and judged.rounds < tally.rounds
            self.say(
                f"{tally.rate.tried:>3}  {_WORDS[judged.shown]}{in_part if is_partial else ''}"
            )
        else:
            self.doubt = f"{judged.shortfall}." if judged.shortfall else run.sentence
            self.say(f"A run does not count: {self.doubt}")
            self.other = record if judged.shown is Shown.OTHER else self.other
        if not self.is_unchanged:
            return bool(tally.failed) or not tally.missing
        return not (tally.missing or self._pending)  # A rate needs the slower runs too.

    def _make_room(self, at_once: int) -> None:
        """The runs may have starved each other, so the system has not had its chance."""
        if at_once < self._at_once:
            self._at_once = at_once
            self.say(f"The machine was overloaded. Trying {counted(at_once, 'run')} at a time.")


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


def confirm(
    original: RunRecord, out: Path, jobs: int, say: Callable[[str], None], *, yes: bool = False
) -> Confirmed:
    """Makes the runs. If the system is unchanged, adds them to the original's rate.

    Raises:
        HarnessError: the run has no violation, or its system does not start.
    """
    original = triage(original)
    wanted = replace(wanted_of(original, task="confirm"), varies=True)
    plan, notes, has_changed = todays_plan(_plan(original, yes=yes))
    confirm_run(prepare_again(plan))
    for note in notes:
        say(note)
    accepted = _of_other_findings(original, accepted_for(plan.spec.config))
    rate = Rate.stored_in(original)
    tally = Tally(runs_needed(rate), original.repeats.rounds or 1)
    if tally.needed:
        before = f"It failed in {rate.failed} of {counted(rate.tried, 'run')}"
        say(f"{before}, so a fix needs {counted(tally.needed, 'run')} without it.")
        if is_vague(rate):
            say("Fewer may be enough if you first run this command without the fix.")
    runs, failed = Repetitions(original, wanted, plan, tally, say, not has_changed), None
    with scratch_in(out) as scratch:
        runs.run(scratch, accepted, jobs)
        if (example := runs.example or runs.other) and example.plan:
            failed = triage(copy_run(example.folder, example.plan, out), accepted, SERIES)
            reports.write_if_possible(failed)
    if not runs.is_interrupted:
        add_replays(original, runs.measured)
    return Confirmed(runs, failed, notes)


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
    runs = Repetitions(small, wanted.as_in(small), plan, Tally(None, measuring=count), say)
    accepted = _of_other_findings(small, accepted_for(plan.spec.config))
    with scratch_in(small.folder.parent) as scratch:
        runs.run(scratch, accepted, jobs)
    return runs


def _plan(original: RunRecord, *, yes: bool) -> Plan:
    """The stored files of a crash were written before the fix, so its search is repeated."""
    if original.plan and mode_of_run(original).restores_disks:
        return original.plan.allowed(yes)
    return plan_of(original, yes=yes)


def _of_other_findings(original: RunRecord, accepted: Accepted) -> Accepted:
    """The user may have accepted the finding until its fix."""
    own = original.ending.own
    ids = {own.id, *own.other_ids} if own else set()
    ids |= {entry.id for entry in accepted.entries if entry.guess in ids}
    return Accepted(tuple(entry for entry in accepted.entries if entry.id not in ids))

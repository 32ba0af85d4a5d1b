"""Shrinks a failing run: searches for a smaller plan that fails in the same way."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.checker.causes.calls import suspects
from harness.core.capabilities.threads import has_holds
from harness.core.errors import DiskFull, EnvironmentFailure, UsageError
from harness.core.features import thread_faults
from harness.core.operations import Operation
from harness.core.plan import Plan
from harness.core.results.findings import leading_violation
from harness.core.run import RunRecord
from harness.core.util.signals import noting_ctrl_c
from harness.core.values import freeze
from harness.core.verdict import ExitCode
from harness.debug.calm_run import calm_plan, damage_words
from harness.debug.shrink.failed_plan import FailedPlan, Observer
from harness.debug.shrink.trial_log import seeded
from harness.debug.shrink.walk_failures import with_walk
from harness.debug.shrink.walk_proposals import PlanSearch
from harness.debug.wanted import Shown, Wanted
from harness.engine.clients.scripts import script_of
from harness.reports.words import counted
from harness.runs.deadline import Deadline
from harness.runs.execute import completed, run_quietly
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.store.rehearsal import load_rehearsal

TRIALS = 3
"""The number of seeds with which a smaller plan is tried.

If no run with these seeds has the violation, the search assumes that the plan does not cause it.
"""


def failure_of(wanted: Wanted, plan: Plan, record: RunRecord) -> FailedPlan:
    """The failure of a run, with the example that its report shows for the violation."""
    found = FailedPlan(plan, wanted.found_ns(record) or 0, script_of(plan, record.history))
    shown = next(iter(wanted.anomalies(record)), None)
    if shown is None:
        return found
    load = (it for it in record.history.operations if not it.final)
    proof = frozenset(at for at, it in enumerate(load) if it.index in shown.operations)
    return with_walk(replace(found, key=shown.key, proof=proof), record, shown)


class SearchEnded(Exception):
    """Raised when the search must end.

    The time limit or the limit of runs was reached, or the user interrupted the search.
    """


@dataclass(slots=True)
class Trials:
    """Runs smaller plans, each with up to ``each`` seeds.

    Attributes:
        scratch: where the runs get their temporary folders. None means the system's usual place.
        until: when the search must end, on the monotonic clock in seconds.
        most: the maximum number of runs. 0 means no limit.
        tried: the number of runs so far.
        odd: the number of plans that could not be prepared or that caused an internal error.
        all_checks: whether the other checks run too, besides that of ``wanted``.
        on_failure: gets each failure and the folder of its run, which is removed afterwards.
        is_guarded: whether a run without faults comes first, and after each violation.
        damage: why the search has ended, if such a run has not passed.
        stop: also ends a run that is under way, which ``until`` does not.
    """

    wanted: Wanted
    scratch: Path | None
    until: float
    each: int = TRIALS
    most: int = 0
    tried: int = 0
    odd: int = 0
    interrupted: bool = False
    took_s: float = 0.0
    """How long the last run took, in seconds."""
    all_checks: bool = False
    on_failure: Callable[[FailedPlan, Path], None] = lambda *_: None
    is_guarded: bool = False
    damage: str = ""
    stop: Deadline | None = None
    _is_sound: bool = False
    _rehearsed: Sequence[Sequence[Operation]] = ()
    """The first rehearsal of an application. It takes longer than a reduced run."""

    def is_over(self) -> bool:
        """Whether the remaining time is too short for another run."""
        return time.monotonic() + self.took_s > self.until

    def once(self, plan: Plan) -> FailedPlan | None:
        """Runs a plan. Returns its failure, if it fails in the same way as the original run.

        Raises:
            SearchEnded: no more runs are allowed.
        """
        if self.interrupted or self.is_over() or 0 < self.most <= self.tried:
            raise SearchEnded
        if self.is_guarded and not self._is_sound:
            self._require_sound(plan)
        began = time.monotonic()
        failure = self._run(plan)
        self.took_s = time.monotonic() - began
        return failure

    def _require_sound(self, plan: Plan) -> None:
        with TemporaryDirectory(prefix="harness-", dir=self.scratch) as folder:
            record = completed(run_quietly(prepare_again(calm_plan(plan)), Path(folder)))
        self.damage, self._is_sound = damage_words(record), True
        if self.damage:
            raise SearchEnded

    def _run(self, plan: Plan) -> FailedPlan | None:
        self.tried += 1
        checkers = None if self.all_checks or self.wanted.accepted_causes else [self.wanted.checker]
        with TemporaryDirectory(prefix="harness-", dir=self.scratch) as folder:
            try:
                run = prepare_again(plan)
                run = replace(run, rehearsed=self._rehearsed) if self._rehearsed else run
                record = run_quietly(run, Path(folder), checkers=checkers, stop=self.stop)
            except DiskFull:
                raise  # The plan must not count as one without the violation.
            except (UsageError, EnvironmentFailure):
                self.odd += 1
                return None
            if record.interrupted:
                self.interrupted = True
                raise SearchEnded
            if self.tried == 1 and record.ending.exit_code is ExitCode.ENVIRONMENT:
                raise EnvironmentFailure(f"The plan cannot run here: {record.ending.sentence}")
            self._rehearsed = self._rehearsed or load_rehearsal(record.folder)
            self.odd += record.ending.exit_code is ExitCode.INTERNAL
            self._is_sound = record.ending.exit_code is not ExitCode.VIOLATION
            if not self.wanted.is_in(record):
                return None
            failure = failure_of(self.wanted, plan, record)
            self.on_failure(failure, record.folder)
            return failure


def first_failure(record: RunRecord, wanted: Wanted) -> FailedPlan:
    """Converts a recorded run to the failure with which the search begins."""
    plan = plan_of(record)
    # Another violation must not end a trial before this one.
    has_others = len(record.ending.findings) > 1 or not wanted.is_first(record)
    plan = replace(plan, spec=replace(plan.spec, keep_going=plan.spec.keep_going and has_others))
    plan = plan if plan.simulated else replace(plan, patience=1)  # The run has used up that time.
    worst = leading_violation(record.ending.own, record.results)
    steps = tuple(freeze(hit.step) for hit, _ in suspects(record, worst[1])) if worst else ()
    is_held = has_holds(record.faults)
    held = tuple(thread_faults().suspected_points(record, worst[1])) if worst and is_held else ()
    return replace(failure_of(wanted, plan, record), suspects=steps, held=held)


def shrink(
    first: FailedPlan,
    trial: Callable[[Plan], FailedPlan | None],
    each: int = 1,
    observer: Observer = lambda *_: None,
) -> FailedPlan:
    """The smallest failure that one trial at a time finds, until one raises SearchEnded."""
    smaller = PlanSearch(first, each, observer)
    with suppress(SearchEnded):
        while attempt := smaller.next():
            found = trial(attempt.plan)
            smaller.learn(attempt, Shown.SAME if found else Shown.PASSED, found)
    return smaller.failure


def search(first: FailedPlan, attempts: Trials, observer: Observer = lambda *_: None) -> FailedPlan:
    """Like :func:`shrink`. A Ctrl-C only ends the search, but the result may then be ``first``."""

    def note_interruption() -> None:
        attempts.interrupted = True

    with noting_ctrl_c(note_interruption):
        try:
            return shrink(first, attempts.once, attempts.each, observer)
        except KeyboardInterrupt:
            note_interruption()
    return first


def require_failure(first: FailedPlan, attempts: Trials) -> None:
    """Makes sure that a run still fails with this version of the harness.

    This is called if the search found no smaller run. Its own runs do not count as trials.

    Raises:
        UsageError: the run no longer fails.
    """
    tried = attempts.tried
    attempts.until, attempts.most = float("inf"), 0
    with suppress(SearchEnded):  # now only by an interruption
        if not any(attempts.once(seeded(first.plan, run)) for run in range(attempts.each)):
            raise UsageError(
                "The run no longer fails. Run `harness replay` to see what is different."
            )
    attempts.tried = tried


def size(failure: FailedPlan) -> str:
    """The size of a failing plan: ``1 fault, 3 nodes, 2 clients, 5 calls, 0.5 s of load``."""
    parts = ", ".join(counted(number, part) for part, number in failure.sizes().items())
    return parts if failure.walk else f"{parts}, {failure.plan.spec.time_limit_s:.1f} s of load"

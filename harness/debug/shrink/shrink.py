"""Shrinks a failing run: searches for a smaller plan that fails in the same way."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.checker.causes.calls import suspects
from harness.checker.causes.holds import suspected_points
from harness.core.errors import DiskFull, EnvironmentFailure, UsageError
from harness.core.operations import Operation
from harness.core.plan import VM, Plan
from harness.core.results.defects import leading_violation
from harness.core.results.likeness import Likeness, is_repetition
from harness.core.run import RunRecord
from harness.core.util.signals import noting_ctrl_c
from harness.core.values import freeze
from harness.core.verdict import Anomaly, ExitCode, Verdict, gravity
from harness.debug.shrink.shrinking import Failure, shrink
from harness.debug.shrink.walk_failures import with_walk
from harness.debug.shrink.walk_shrinking import shrink_walk
from harness.engine.clients.scripts import script_of
from harness.reports.words import counted
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.runs.triage.steps import triage
from harness.store.rehearsal import load_rehearsal

TRIALS = 3
"""The number of seeds with which a smaller plan is tried.

If no run with these seeds has the violation, the search assumes that the plan does not cause it.
"""


@dataclass(frozen=True, slots=True)
class Signature:
    """The violation that a smaller plan must still cause: its check and the kind of its finding."""

    checker: str
    kind: str
    is_named: bool = field(default=False, compare=False)
    """Whether the user has named the check, so that no other check can stand for it."""

    def is_repeated_by(self, other: Signature, record: RunRecord) -> bool:
        """Whether a violation of a run counts as this one.

        On real nodes, chance decides which check sees a defect, and which name it gives to it.
        """
        if self.is_named and self.checker != other.checker:
            return False
        if record.plan and (record.plan.simulated or record.plan.runtime == VM):
            return self.checker == other.checker and is_repetition(
                self.kind, other.kind, Likeness.SAME_KIND
            )
        return is_repetition(self.kind, other.kind)

    def anomalies(self, record: RunRecord) -> list[Anomaly]:
        """The violations of a run that count as this one. Those with its check and kind lead."""
        found = [
            (Signature(result.checker, anomaly.kind), anomaly)
            for result in record.results
            if result.verdict is Verdict.INVALID
            for anomaly in result.anomalies
        ]
        found.sort(key=lambda pair: pair[0] != self)
        return [anomaly for other, anomaly in found if self.is_repeated_by(other, record)]

    def found_ns(self, record: RunRecord) -> int | None:
        """When a run first showed the violation, in nanoseconds since the load began.

        Returns None if the run did not show it.
        """
        times = [at_ns for other, at_ns in violations(record) if self.is_repeated_by(other, record)]
        return min(times, default=None)

    def is_first(self, record: RunRecord) -> bool:
        """Whether a run that stops at its first violation would have shown this one."""
        first = first_violation(record)
        return first is not None and self.is_repeated_by(first, record)

    def failure(self, plan: Plan, record: RunRecord) -> Failure:
        """The failure of a run, with the example that its report shows for the violation."""
        found = Failure(plan, self.found_ns(record) or 0, script_of(plan, record.history))
        shown = next(iter(self.anomalies(record)), None)
        if shown is None:
            return found
        load = (it for it in record.history.operations if not it.final)
        proof = frozenset(at for at, it in enumerate(load) if it.index in shown.operations)
        return with_walk(replace(found, key=shown.key, proof=proof), record, shown)


def violations(record: RunRecord) -> list[tuple[Signature, int]]:
    """Each violation of a run, and the time at which it became certain.

    If this time is unknown, the end of the run is used instead.
    """
    return [
        (Signature(result.checker, it.kind), record.duration_ns if it.at_ns is None else it.at_ns)
        for result in record.results
        if result.verdict is Verdict.INVALID
        for it in result.anomalies
    ]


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
        all_checks: whether the other checks run too, besides that of ``signature``.
        on_failure: gets each failure and the folder of its run, which is removed afterwards.
        counts: whether a run with the violation has the wanted finding, and not a similar one.
    """

    signature: Signature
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
    on_failure: Callable[[Failure, Path], None] = lambda *_: None
    counts: Callable[[RunRecord], bool] = lambda _: True
    _rehearsed: Sequence[Sequence[Operation]] = ()
    """The first rehearsal of an application. It takes longer than a small run."""

    def is_over(self) -> bool:
        """Whether the remaining time is too short for another run."""
        return time.monotonic() + self.took_s > self.until

    def __call__(self, plan: Plan) -> Failure | None:
        """Runs a plan until it fails. Returns the failure, or None if it passed with all seeds.

        See :data:`harness.debug.shrink.shrinking.Trial`.

        Raises:
            SearchEnded: no more runs are allowed.
        """
        for number in range(self.each):
            spec = replace(plan.spec, seed=plan.spec.seed + number)
            if failure := self.once(replace(plan, spec=spec)):
                return failure
        return None

    def once(self, plan: Plan) -> Failure | None:
        """Like a call, but with only the plan's own seed."""
        if self.interrupted or self.is_over() or 0 < self.most <= self.tried:
            raise SearchEnded
        began = time.monotonic()
        failure = self._run(plan)
        self.took_s = time.monotonic() - began
        return failure

    def _run(self, plan: Plan) -> Failure | None:
        self.tried += 1
        checkers = None if self.all_checks else [self.signature.checker]
        with TemporaryDirectory(prefix="harness-", dir=self.scratch) as folder:
            try:
                run = prepare_again(plan)
                run = replace(run, rehearsed=self._rehearsed) if self._rehearsed else run
                record = run_quietly(run, Path(folder), checkers=checkers)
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
            if self.signature.found_ns(record) is None or not self.counts(record):
                return None
            failure = self.signature.failure(plan, record)
            self.on_failure(failure, record.folder)
            return failure


def signature_of(record: RunRecord, check: str | None = None, task: str = "shrink") -> Signature:
    """Identifies the most harmful violation of a run that is not accepted.

    Args:
        record: the run.
        check: only violations that this check found.
        task: what the user wants to do with the violation, for the error message.

    Raises:
        UsageError: there is no such violation.
    """
    found = worst_violation(record, check)
    if found is None:
        words = "no check found a violation" if check is None else f"{check} found no violation"
        raise UsageError(f"{record.folder}: nothing to {task}: {words}")
    return replace(found, is_named=check is not None)


def worst_violation(record: RunRecord, check: str | None = None) -> Signature | None:
    """Like :func:`signature_of`, but returns None if there is no violation.

    Among equally severe ones it is the first, because later ones may be its consequences.
    """
    how = record.ending
    shown = leading_violation(how.own, record.results)
    has_choice = len(how.defects) > 1 or bool(how.own and how.own.sentence)
    if shown and has_choice and check in (None, shown[0].checker):
        return Signature(shown[0].checker, shown[1].kind)
    found = [pair for pair in violations(record) if check in (None, pair[0].checker)]
    return min(found, key=lambda pair: (gravity(pair[0].kind), pair[1]))[0] if found else None


def first_violation(record: RunRecord, check: str | None = None) -> Signature | None:
    """The earliest violation of a run, or of one check. None if there is none."""
    found = [pair for pair in violations(record) if check in (None, pair[0].checker)]
    return min(found, key=lambda pair: pair[1])[0] if found else None


def first_failure(record: RunRecord, signature: Signature) -> Failure:
    """Converts a recorded run to the failure with which the search begins."""
    plan = plan_of(record)
    # Another violation must not end a trial before this one.
    has_others = len(record.ending.defects) > 1 or not signature.is_first(record)
    plan = replace(plan, spec=replace(plan.spec, keep_going=plan.spec.keep_going and has_others))
    worst = leading_violation(record.ending.own, record.results)
    steps = tuple(freeze(hit.step) for hit, _ in suspects(record, worst[1])) if worst else ()
    held = tuple(suspected_points(record, worst[1])) if worst else ()
    return replace(signature.failure(plan, record), suspects=steps, held=held)


def keep_finding(attempts: Trials, record: RunRecord) -> None:
    """Keeps a search from ending at an accepted finding with the same kind of violation."""
    own = record.ending.own
    others = {one.cause_id for one in record.ending.defects if one.accepted}
    if (
        not (own and others)
        or own.accepted
        or not is_repetition(own.symptom, attempts.signature.kind)
    ):
        return

    def counts(trial: RunRecord) -> bool:
        causes = {one.cause_id for one in triage(trial).ending.defects}
        return own.cause_id in causes or not causes <= others

    attempts.counts, attempts.all_checks = counts, True


def search(first: Failure, attempts: Trials, observer: Callable[[str], None]) -> Failure:
    """Searches for smaller plans that still fail. ``observer`` gets a line for each one.

    Returns the smallest failure that was found before the search ended.
    """
    smallest = first

    def smaller(change: str, failure: Failure) -> None:
        nonlocal smallest
        smallest = failure
        observer(f"{change}: {size(failure)}")

    def note_interruption() -> None:
        attempts.interrupted = True

    with suppress(SearchEnded), noting_ctrl_c(note_interruption):
        try:
            least = first
            if first.walk:
                least = shrink_walk(first, attempts.once, attempts.each, smaller)
            return least if least.walk else shrink(least, attempts, smaller)
        except KeyboardInterrupt:
            note_interruption()
    return smallest


def require_failure(first: Failure, attempts: Trials) -> None:
    """Makes sure that a run still fails with this version of the harness.

    This is called if the search found no smaller run. Its own runs do not count as trials.

    Raises:
        UsageError: the run no longer fails.
    """
    tried = attempts.tried
    attempts.until, attempts.most = float("inf"), 0
    with suppress(SearchEnded):  # now only by an interruption
        if attempts(first.plan) is None:
            raise UsageError(
                "The run no longer fails. Run `harness replay` to see what is different."
            )
    attempts.tried = tried


def size(failure: Failure) -> str:
    """The size of a failing plan: ``1 fault, 3 nodes, 2 clients, 5 calls, 0.5 s of load``."""
    parts = ", ".join(counted(number, part) for part, number in failure.sizes().items())
    return parts if failure.walk else f"{parts}, {failure.plan.spec.time_limit_s:.1f} s of load"

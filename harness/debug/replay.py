"""Repeats a stored run. Each kind of replay has its own plan, doubt and comparison."""

from __future__ import annotations

from abc import ABC, abstractmethod
from dataclasses import dataclass, replace
from pathlib import Path

from harness.core.modes import mode_of_run
from harness.core.operations import Operation, Outcome
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.values import show
from harness.core.verdict import ExitCode, worst_exit
from harness.debug.course import Course
from harness.debug.wanted import violations, wanted_of, worst_violation
from harness.engine import PreparedRun
from harness.engine.clients.scripts import Divergence, divergence, script_of
from harness.reports.words import instant, kind_words, outcome
from harness.runs.execute import going_on, run_once
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.runs.triage.steps import triage
from harness.runs.versions import changed
from harness.store import digest
from harness.store.accepted import accepted_for


@dataclass(frozen=True, slots=True)
class Replayed:
    """A repeated run, and how it compares with the original run.

    ``why`` has sentences that describe the differences, or say that there are none. ``doubt``
    is a clause about what the original run had and this one lacks.
    """

    record: RunRecord
    same: bool
    why: tuple[str, ...]
    exit_code: ExitCode
    doubt: str = ""


class Replay(ABC):
    """Repeats the run ``then`` with a ``plan``, any number of times."""

    is_exact = False

    def __init__(self, then: RunRecord, plan: Plan) -> None:
        self._accepted = accepted_for(plan.spec.config)
        self.then = triage(then, self._accepted)
        self.wanted = wanted_of(self.then) if worst_violation(self.then) else None
        # A lesser violation must not end the replay.
        if not self.is_exact and self.wanted and not self.wanted.is_first(self.then):
            plan = replace(plan, spec=replace(plan.spec, keep_going=True))
        self.plan = plan

    def run(self, out: Path) -> Replayed:
        """Makes one replay."""
        # A run that repeats exactly must also stop where it stopped before.
        run = self.prepare() if self.is_exact else going_on(self.prepare(), self._accepted)
        now = run_once(run, out, doubt=self.doubt, accepted=self._accepted, original=self.then)
        return replace(self.compare(now), doubt=self.doubt(now))

    def prepare(self) -> PreparedRun:
        """The run to execute."""
        return prepare_again(self.plan)

    def doubt(self, now: RunRecord, /) -> str:
        """A clause about what a replay without a violation has left out. Otherwise empty."""
        if self.is_exact or violations(now):
            return ""
        course = self.wanted.course if self.wanted else Course.of(self.then, None).only_steps()
        rounds, shortfall, _ = course.followed_in(now)
        return "" if rounds else shortfall

    def _ends_alike(self, now: RunRecord) -> bool:
        """Whether a replay has the violation of the original, or without one its verdict."""
        return self.wanted.is_in(now) if self.wanted else self.then.ending.word == now.ending.word

    def _comparison(self, now: RunRecord) -> tuple[str, ...]:
        """Sentences that say whether a replay has ended like the original."""
        if not self.wanted:
            return (f"The verdict {_verdicts(self.then, now)}.",)
        if self.wanted.is_in(now):
            shown = next(iter(self.wanted.anomalies(now)), self.wanted)
            return (f"The violation showed again: {kind_words(shown.kind)}.",)
        words = f"The violation did not show again: {kind_words(self.wanted.kind)}."
        other = worst_violation(now)
        return (words, f"Another one showed: {kind_words(other.kind)}.") if other else (words,)

    def _same_answers(self, now: RunRecord) -> Replayed:
        """Compares the answers to all calls, and describes the first difference."""
        then = self.then
        code = now.ending.command_exit_code
        first = divergence(self.plan, then.history, now.history, original=then.plan)
        if first is None:
            sentence = "Every call had the same answer as before."
            return Replayed(now, same=True, why=(sentence,), exit_code=code)
        why = self._comparison(now) if violations(then) and violations(now) else ()
        difference = f"{divergence_words(first)} ({_verdicts(then, now)})"
        return Replayed(now, same=False, why=(difference, *why), exit_code=code)

    @abstractmethod
    def compare(self, now: RunRecord) -> Replayed:
        """How a replay differs from the original run."""


def replay_of(then: RunRecord, *, yes: bool) -> Replay:
    """The replay of a run outside the emulated machine. ``yes`` allows faults on other machines."""
    mode = mode_of_run(then)
    if then.plan and mode.restores_disks:
        seed = then.crash.seed if then.crash else then.plan.spec.seed
        return _OfCrash(then, replace(then.plan, spec=replace(then.plan.spec, seed=seed)))
    plan = plan_of(then, yes=yes)
    if prepare_again(plan).simulated:
        return _Simulated(then, plan)
    if mode.chooses_steps:
        return _OfSteps(then, plan)
    if plan.script is None:
        plan = replace(plan, script=script_of(plan, then.history))
    return _OfCalls(then, plan)


class _OfCalls(Replay):
    """Sends the same calls to real nodes, under the same faults."""

    def compare(self, now: RunRecord) -> Replayed:
        return self._same_answers(now)


class _OfSteps(Replay):
    """Takes the steps of a walk on real nodes."""

    def compare(self, now: RunRecord) -> Replayed:
        same = self._ends_alike(now)
        why = self._comparison(now)
        return Replayed(now, same, why, now.ending.command_exit_code)


class _OfCrash(Replay):
    """Starts the servers on the stored files of a finding, or repeats a search without one."""

    def prepare(self) -> PreparedRun:
        return replace(super().prepare(), replays=self.then if self.then.crash else None)

    def compare(self, now: RunRecord) -> Replayed:
        same = self._ends_alike(now)
        why = [f"The verdict {_verdicts(self.then, now)}."]
        if not same and violations(self.then) and violations(now):
            why += self._comparison(now)
        return Replayed(now, same, tuple(why), now.ending.command_exit_code)


class _Simulated(Replay):
    """Repeats a simulation, byte for byte if the versions are the same."""

    is_exact = True

    def compare(self, now: RunRecord) -> Replayed:
        if now.ending.command_exit_code is ExitCode.INTERRUPTED:
            return self._same_answers(now)
        return _same_bytes(self.then, now, self.plan)


def _verdicts(then: RunRecord, now: RunRecord) -> str:
    return f"before: {outcome(then.ending.word)}, now: {outcome(now.ending.word)}"


def _same_bytes(then: RunRecord, now: RunRecord, plan: Plan) -> Replayed:
    """Compares the digests of two simulations. If they differ, says where and why."""
    code = now.ending.command_exit_code
    before = digest(then.folder)
    if before == now.digest:
        sentence = f"The run repeated exactly. Digest: {before}."
        return Replayed(now, same=True, why=(sentence,), exit_code=code)
    first = divergence(plan, then.history, now.history, exact=True)
    where = "the calls are the same, but the faults or the traces are not"
    if first is not None:
        where = divergence_words(first)
    why = [f"The run differs (digest {before[:12]}… before, {now.digest[:12]}… now): {where}"]
    if then.ending.word in ("interrupted", "environment", "internal"):
        why.append(f"The original run ended early ({outcome(then.ending.word)}).")
    elif others := changed(then.plan.versions if then.plan else {}):
        why.append(
            f"The two runs used different versions: {'; '.join(others)}. So the simulation may go "
            "another way, and a pass does not show that a violation is gone."
        )
    elif then.digest and then.digest != digest(then.folder):
        why.append("The files of the original run were changed after it had been checked.")
    else:
        why.append("The versions are the same. This is a bug in the harness: please report it.")
        code = worst_exit((code, ExitCode.INTERNAL))
    return Replayed(now, same=False, why=tuple(why), exit_code=code)


def divergence_words(first: Divergence) -> str:
    """The first difference between two runs in words.

    For example: ``client 3 at n2 differs first: before, read k5 → 3 at 2.100 s; now, read k5 → 4
    …``.
    """
    known = first.then or first.now
    node = "" if known is None or known.node is None else f" at {known.node}"
    who = "a final read" if first.client is None else f"client {first.client}"
    then = _called(first.then)
    now = _called(first.now)
    return f"{who}{node} differs first: before, {then}; now, {now}"


def _called(item: Operation | None) -> str:
    if item is None:
        return "no call"
    key = "" if item.call.key is None else f" on {show(item.call.key)}"
    why = "" if item.outcome is Outcome.OK else f" ({item.error or 'no reason'})"
    return f"{item.words()}{key} at {instant(item.start)}, {item.outcome.value}{why}"

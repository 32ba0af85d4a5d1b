"""Makes runs of given plans side by side, as a reduction and ``confirm`` need them."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import count
from pathlib import Path
from tempfile import mkdtemp
from typing import Protocol

from harness.core.errors import DiskFull, EnvironmentFailure, UsageError
from harness.core.plan import Plan, RunSpec
from harness.core.protocols import HasTrace
from harness.core.run import RunRecord
from harness.core.util.answers import reusing_answers
from harness.core.util.processors import cores
from harness.core.verdict import ExitCode
from harness.debug.calm_run import calm_plan, damage_words, inherits_damage
from harness.runs.deadline import Deadline
from harness.runs.execute import going_on, run_quietly
from harness.runs.plan.prepare import prepare_again
from harness.runs.triage.steps import store_findings, triage
from harness.series.driver import UNLIMITED, Budget, run_series
from harness.series.executors.side_by_side import on_real_nodes
from harness.series.job import STOP_S, Job, without_run
from harness.store import load_run
from harness.store.codec import parse, to_json
from harness.store.rehearsal import load_rehearsal, save_rehearsal
from harness.suite_results.accepted import NOTHING, Accepted
from harness.suite_results.campaign import RunSummary

PER_CORE = 2
"""Trials mostly wait, and are too short for a measurement of the machine's load."""


class Experiment(Protocol):
    """Chooses plans, and receives their runs."""

    def next(self) -> Plan | None:
        """The next plan. None means that there is none, at least until another run has ended."""

    def learn(self, plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        """Receives a run. Returns True to stop the other runs.

        There is no record if the run did not start. Its folder lasts as long as the scratch folder,
        but only if the run has a violation.
        """


@dataclass(frozen=True, slots=True, kw_only=True)
class TrialOptions:
    """How the trials of an experiment are made.

    Attributes:
        accepted: the findings after which a trial continues.
        jobs: the number of trials at a time, or 0 to choose it.
        only_check: if given, trials have only this check, and no findings.
        shares_rehearsal: whether an application is rehearsed only in the first trials.
    """

    accepted: Accepted = NOTHING
    jobs: int = 0
    budget: Budget = UNLIMITED
    only_check: str = ""
    shares_rehearsal: bool = False
    say: Callable[[str], None] = lambda _: None


@reusing_answers()
def run_trials(experiment: Experiment, like: Plan, scratch: Path, options: TrialOptions) -> str:
    """Runs the plans of an experiment. They must be for the same system as the plan ``like``.

    If the servers are damaged, the trials end. The result then says so, and is otherwise empty.

    Raises:
        KeyboardInterrupt: the user interrupted the runs.
        DiskFull: a run could not be stored.
    """
    if not inherits_damage(like):
        _run(experiment, like, scratch, options)
        return ""
    run_calmly = partial(run_once_only, calm_plan(like), scratch, options.accepted)
    guarded = _Guarded(experiment, run_calmly)
    _run(guarded, like, scratch, options)
    return guarded.damage()


def at_a_time(plan: Plan, jobs: int) -> int:
    """The number of trials side by side. A search of crash states uses all cores itself."""
    if plan.searches_crashes or inherits_damage(plan):
        return 1
    return jobs or PER_CORE * cores()


def run_once_only(
    plan: Plan, scratch: Path, accepted: Accepted
) -> tuple[RunSummary, RunRecord | None]:
    """Makes one run in the same way as a trial."""
    folder = Path(mkdtemp(dir=scratch))
    _plan_file(folder, 0).write_bytes(to_json(plan))
    run = _TrialJob(folder, UNLIMITED.until, accepted=accepted)(replace(plan.spec, seed=0))
    if run.interrupted:
        raise KeyboardInterrupt
    return run, load_run(run.folder) if run.folder else None


def _run(experiment: Experiment, like: Plan, scratch: Path, options: TrialOptions) -> None:
    job = _TrialJob(
        scratch,
        options.budget.until,
        accepted=options.accepted,
        only_check=options.only_check,
        shares_rehearsal=options.shares_rehearsal,
    )
    spec = replace(like.spec, runtime=like.runtime)
    jobs = at_a_time(like, options.jobs)
    executor = on_real_nodes([spec], job, jobs, options.say, ordered=False)
    tickets = _Tickets(experiment, scratch)
    run_series(tickets, tickets.learn, executor, options.budget)


@dataclass(slots=True)
class _Guarded:
    """Makes a run without faults before the first trial, and after each one with a violation."""

    experiment: Experiment
    run_calmly: Callable[[], tuple[RunSummary, RunRecord | None]]
    _is_due: bool = True
    _damage: str = ""

    def damage(self) -> str:
        """Describes the servers' damage, or is empty. Makes the run without faults if it is due."""
        if self._is_due:
            run, record = self.run_calmly()
            if run.exit_code is ExitCode.USAGE:
                raise UsageError(run.sentence)
            if record is None or run.exit_code is ExitCode.ENVIRONMENT:
                raise EnvironmentFailure(run.sentence)
            self._is_due = False
            self._damage = damage_words(record)
        return self._damage

    def next(self) -> Plan | None:
        return None if self.damage() else self.experiment.next()

    def learn(self, plan: Plan, run: RunSummary, record: RunRecord | None) -> bool:
        self._is_due = run.exit_code is ExitCode.VIOLATION
        return self.experiment.learn(plan, run, record)


@dataclass(slots=True)
class _Tickets:
    """Hands plans to an executor, which takes only a :class:`RunSpec`.

    Each plan goes into a numbered file, and the seed of its spec is the number of this file.
    """

    experiment: Experiment
    scratch: Path
    _plans: dict[int, Plan] = field(default_factory=dict)

    def __iter__(self) -> Iterator[RunSpec | None]:
        for number in count():
            while (plan := self.experiment.next()) is None:
                yield None
            self._plans[number] = plan
            _plan_file(self.scratch, number).write_bytes(to_json(plan))
            yield replace(plan.spec, runtime=plan.runtime, seed=number)

    def learn(self, run: RunSummary) -> bool:
        if run.full_disk:
            raise DiskFull(run.full_disk, "No space left on device")
        record = load_run(run.folder) if run.folder else None
        is_enough = self.experiment.learn(self._plans.pop(run.spec.seed), run, record)
        if run.folder and run.exit_code is not ExitCode.VIOLATION:
            shutil.rmtree(run.folder, ignore_errors=True)
        return is_enough


def _plan_file(scratch: Path, number: int) -> Path:
    return scratch / f"{number}.json"


@dataclass(frozen=True, slots=True)
class _TrialJob(Job):
    """Makes the run of a stored plan, and keeps its folder."""

    only_check: str = field(default="", kw_only=True)
    shares_rehearsal: bool = field(default=False, kw_only=True)

    def __call__(self, spec: RunSpec) -> RunSummary:
        began = time.monotonic()
        deadline = Deadline(self.until, self.parent)
        try:
            record = self._run_plan(_plan_file(self.folder, spec.seed), deadline)
        except Exception as raised:
            return without_run(spec, raised)
        is_cut = deadline.has_cut() or deadline.is_set()
        if not self.only_check:
            record = store_findings(triage(record, self.accepted))
        ending = record.ending
        return RunSummary(
            spec,
            ending.word,
            ending.exit_code,
            ending.sentence,
            wall_s=time.monotonic() - began,
            interrupted=record.interrupted and not is_cut,
            cut=deadline.phase if is_cut else "",
            folder=record.folder,
        )

    def _run_plan(self, file: Path, deadline: Deadline) -> RunRecord:
        """Runs the plan in ``file``. The run's folder goes below a folder of the file's name."""
        run = going_on(prepare_again(parse(file.read_bytes(), Plan, file.name)), self.accepted)
        if not run.simulated:  # The live check of a short run costs more than it saves.
            stop_s = run.stop_s if isinstance(run.target, HasTrace) else STOP_S
            run = replace(run, checks_live=False, stop_s=stop_s, on_load=deadline.on_load)
        rehearsed = load_rehearsal(self.folder)
        if rehearsed:
            run = replace(run, rehearsed=rehearsed)
        checkers = [self.only_check] if self.only_check else None
        record = run_quietly(run, file.with_suffix(""), deadline.observe, checkers, deadline)
        if self.shares_rehearsal and not rehearsed:
            save_rehearsal(self.folder, load_rehearsal(record.folder))
        return record

"""Runs the combinations of a suite within a time budget, here or on a Dask cluster."""

from __future__ import annotations

import shutil
import time
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from operator import attrgetter
from pathlib import Path
from typing import Protocol

from harness import reports
from harness.core.errors import EnvironmentFailure, HarnessError
from harness.core.plan import VM, RunSpec
from harness.core.remote import OnOtherMachines
from harness.core.rng import derive
from harness.core.verdict import ExitCode, worst_exit
from harness.privacy.public import public, redactor_for
from harness.reports.words import outcome
from harness.runs.permission import confirm, scope
from harness.runs.plan.config import combinations
from harness.runs.plan.conflicts import MACHINE_OPTIONS
from harness.runs.plan.hosting import Hosting
from harness.runs.plan.prepare import prepare
from harness.runs.plan.system_name import system_name
from harness.runs.series.dask_executor import distribute
from harness.runs.series.dead_ends import DeadEnds
from harness.runs.series.job import SuiteJob
from harness.runs.series.worker_pool import campaign
from harness.store import load_run
from harness.store.results import UNDER_WAY, Results, unpack
from harness.suites.campaign import Combination, RunSummary
from harness.suites.grouping import Signs, group

SET_UP_S = 15.0
"""An estimate of the time that a run on real nodes takes in addition to its load, in seconds.

It is used until the first run has ended.
"""


class Progress(Protocol):
    """Shows the progress of a suite."""

    def step(self, words: str) -> None:
        """Adds 1 to the number of ended runs, and shows ``words`` beside this number."""

    def line(self, text: str) -> None:
        """Prints a line that stays visible."""


def checked(listed: Iterable[tuple[RunSpec, str]], *, elsewhere: bool) -> Iterator[Combination]:
    """Checks the combinations of a suite, and yields each of them once, with its runtime.

    ``elsewhere`` means that other machines make the runs. This machine may then lack what a run
    needs.

    Raises:
        HarnessError: a combination cannot run. The message names it.
    """
    known = set()
    for given, options in listed:
        asked = Combination(replace(given, seed=0, yes=False), options)
        try:
            plan = prepare(asked.spec).plan
            spec = replace(plan.spec, seed=0, runtime=plan.runtime)
        except HarnessError as error:
            if given.is_remote or not (elsewhere and isinstance(error, EnvironmentFailure)):
                name = system_name(asked.spec)
                named = replace(asked, spec=replace(asked.spec, target=name))
                error.args = (f"{named}: {error}",)
                raise
            spec = asked.spec
        if spec not in known:
            known.add(spec)
            yield replace(asked, spec=spec)


def confirm_all(specs: Iterable[RunSpec], config: Path | None) -> None:
    """Asks once for each set of servers on other machines, unless the file allows their runs.

    Raises:
        UsageError: the user does not allow some runs.
    """
    groups: dict[object, tuple[RunSpec, OnOtherMachines, list[str]]] = {}
    for spec in (it for it in specs if it.is_remote):
        runtime = Hosting(spec).remote
        assert isinstance(runtime, OnOtherMachines)
        groups.setdefault(scope(spec, runtime), (spec, runtime, []))[2].extend(spec.nemeses)
    machines = attrgetter(*MACHINE_OPTIONS)
    allowed = (
        {machines(it) for it, _ in combinations(config) if it.yes} if groups and config else ()
    )
    for spec, remote, faults in groups.values():
        confirm(replace(spec, yes=machines(spec) in allowed), remote, faults)


@dataclass(slots=True)
class Queue:
    """Combinations whose runs share a time budget.

    Attributes:
        until: the end of the budget. No run starts if it would end later.
        run_s: an estimate of how long a run takes. It is used until the first one has ended.
        sent, back: the number of runs that were started, and that have ended.
    """

    numbers: Sequence[int]
    until: float
    run_s: float = 0.0
    sent: int = 0
    back: int = 0
    began: float = field(default_factory=time.monotonic)

    def has_time(self) -> bool:
        """Whether another run would end in time, if it takes as long as those before."""
        now = time.monotonic()
        pace = (now - self.began) / self.back if self.back else self.run_s
        return now + pace * (self.sent - self.back + 1) <= self.until


@dataclass(slots=True)
class SuiteRun:
    """A suite in progress. ``keep`` is the number of folders kept for each symptom of a failure."""

    results: Results
    number: int
    out: Path
    keep: int
    progress: Progress
    scheduler: str = ""
    queues: dict[int, Queue] = field(default_factory=dict)
    seen: set[Signs] = field(default_factory=set)
    """What the runs with a violation have seen so far."""
    made: dict[int, Combination] = field(init=False)
    known: dict[RunSpec, int] = field(init=False)
    _dead_ends: DeadEnds = field(default_factory=DeadEnds, init=False)
    _code: ExitCode = field(default=ExitCode.VALID, kw_only=True)

    def __post_init__(self) -> None:
        self.made = self.results.combinations(self.number)
        self.known = {it.spec: number for number, it in self.made.items()}

    def run(self, budget_s: float) -> ExitCode:
        """Makes the runs that the suite still lacks.

        Call :func:`confirm_all` first. Returns VALID, or another code if the suite ended early.
        """
        scratch = self.out / UNDER_WAY
        shutil.rmtree(scratch, ignore_errors=True)  # left by a suite that was killed
        scratch.mkdir()
        job = SuiteJob(scratch, time.time() + budget_s, yes=True)
        try:
            with closing(self._ended(job, budget_s)) as finished:
                for run in finished:
                    self._keep(run, job)
        except KeyboardInterrupt:
            return ExitCode.INTERRUPTED
        except EnvironmentFailure as error:
            self.progress.line(f"{error}. Continue with `harness suite --resume`.")
            return error.exit_code
        finally:
            shutil.rmtree(scratch, ignore_errors=True)
        return self._code

    def _ended(self, job: SuiteJob, budget_s: float) -> Generator[RunSummary]:
        simulated = [it for it, made in self.made.items() if self._simulated(made.spec)]
        real = [it for it in self.made if it not in simulated]
        real_s = max((self.made[it].spec.time_limit_s + SET_UP_S for it in real), default=0.0)
        began = time.monotonic()
        until = began + budget_s
        if self.scheduler:
            # Two workers must not inject faults into the same machines, so these runs stay here.
            remote = [it for it in real if self.made[it].spec.is_remote]
            real = [it for it in real if it not in remote]
            end = began + budget_s * len(remote) / len(self.made) if remote else began
            yield from in_time(campaign(self._missing(Queue(remote, end, real_s)), job, 1), end)
            queues = Queue(simulated, until), Queue(real, until, real_s)
            everywhere = distribute(self.scheduler, job, *map(self._missing, queues))
            yield from in_time(everywhere, until)
            return
        # A run on real nodes has the machine to itself. The time that such runs do not use goes to
        # more seeds in simulation.
        share = began + budget_s * len(simulated) / len(self.made)
        for some, end, run_s in (
            (simulated, share, 0.0),
            (real, until, real_s),
            (simulated, until, 0.0),
        ):
            queue = Queue(some, end, run_s)
            here = campaign(self._missing(queue), job, jobs=1 if some is real else 0)
            yield from in_time(here, end)

    def _simulated(self, spec: RunSpec) -> bool:
        """Whether the run has its own time, so that other runs cannot disturb it."""
        try:
            return not spec.is_remote and (prepare(spec).simulated or spec.runtime == VM)
        except EnvironmentFailure:  # another machine may have what it needs
            if not self.scheduler:
                raise
            return spec.runtime == VM

    def _missing(self, queue: Queue) -> Iterator[RunSpec]:
        """Yields the runs that are still missing: one seed of each combination, then the next seed.

        The order of the combinations differs for each seed. So if the time is too short, the
        missing runs do not always belong to the same combinations.
        """
        self.queues |= dict.fromkeys(queue.numbers, queue)
        for seed in self.results.seeds(self.number):
            for number in derive(seed, "order").sample(queue.numbers, len(queue.numbers)):
                if self.results.has(number, seed) or self.made[number].spec in self._dead_ends:
                    continue
                if not queue.has_time():
                    return
                queue.sent += 1
                yield replace(self.made[number].spec, seed=seed)

    def _keep(self, run: RunSummary, job: SuiteJob) -> None:
        number = self.known[replace(run.spec, seed=0)]
        self.queues[number].back += 1
        folder = None
        if run.packed and self.results.kept(self.number, run) < self.keep:
            folder = self.results.place(number, run.spec)
            unpack(run.packed, folder)
            reports.write_if_possible(load_run(folder))
        self.results.add(number, run, folder)
        job.known[run.kind] += bool(run.shape)
        if run.exit_code is ExitCode.VIOLATION:
            before = len(group(self.seen))
            self.seen.add(Signs(run.spec.target, run.word, run.kind, run.symptom, run.cause))
            if len(group(self.seen)) > before:
                self.progress.line(f"{self.made[number]}, seed {run.spec.seed}: {run.sentence}")
        if self._dead_ends.add(run):
            self._code = worst_exit([self._code, run.exit_code])
            words = f"{self.made[number]} gets no more runs. {run.sentence}"
            self.progress.line(public(words, redactor_for(run.spec)))
        self.progress.step(f"{self.made[number]}: {outcome(run.word)}")


def in_time(finished: Generator[RunSummary], until: float) -> Generator[RunSummary]:
    """Yields the runs that end before the time ``until``. Later runs count as missing."""
    with closing(finished):
        for run in finished:
            yield run
            if time.monotonic() > until:
                return

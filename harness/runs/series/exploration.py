"""Runs a suite whose combinations an :class:`Explorer` chooses, until its budget is used."""

from __future__ import annotations

import time
from collections.abc import Generator, Iterator
from dataclasses import dataclass, field, replace
from itertools import count
from statistics import fmean

from harness.core.plan import RunSpec
from harness.core.verdict import ExitCode
from harness.runs.series.dask_executor import distribute
from harness.runs.series.explorer import Explorer
from harness.runs.series.job import SuiteJob
from harness.runs.series.suite import Queue, SuiteRun, in_time
from harness.runs.series.themes import THEMES
from harness.runs.series.worker_pool import campaign
from harness.suites.campaign import Combination, RunSummary
from harness.suites.grouping import group

REPEATS = 2
"""How many more seeds the combination of a new failure gets, to show how often it fails."""
FOR_REPEATS = 0.15
"""The last part of the budget, in which these runs come first."""


@dataclass(kw_only=True)
class Exploration(SuiteRun):
    """A suite in progress. A combination is stored when its first run has ended."""

    explorer: Explorer
    _chosen: dict[RunSpec, Combination] = field(default_factory=dict)
    _repeats: list[Combination] = field(default_factory=list)
    _extra_s: list[float] = field(default_factory=list)
    """How much longer than its time limit each run took."""
    _queue: Queue = field(init=False)

    def _ended(self, job: SuiteJob, budget_s: float) -> Generator[RunSummary]:
        first, until = self.explorer.first.spec, time.monotonic() + budget_s
        simulated, elsewhere = self._simulated(first), bool(self.scheduler) and not first.is_remote
        self._queue = Queue((), until)
        specs = self._specs(budget_s, one_by_one=not (simulated or elsewhere))
        if elsewhere:
            queues = (specs, iter(())) if simulated else (iter(()), specs)
            return in_time(distribute(self.scheduler, job, *queues), until)
        return in_time(campaign(specs, job, jobs=0 if simulated else 1), until)

    def _specs(self, budget_s: float, *, one_by_one: bool) -> Iterator[RunSpec]:
        """Yields runs, each with the next seed. Skips those that would not end in time."""
        done = sum(it.done for it in self.made.values())
        seeds = count(self.results.next_seed(self.number))
        fresh, queue, skipped = self.explorer.combinations(done), self._queue, 0
        in_vain = 0
        while max(skipped, in_vain) < len(THEMES) and (one_by_one or queue.has_time()):
            left_s = queue.until - time.monotonic()
            repeats = self._repeats and left_s < FOR_REPEATS * budget_s
            if not (chosen := self._repeats.pop(0) if repeats else next(fresh, None)):
                return
            if in_vain := in_vain + 1 if chosen.spec in self._dead_ends else 0:
                continue
            if one_by_one and chosen.spec.time_limit_s + fmean(self._extra_s or [0]) > left_s:
                skipped += 1
                continue
            self._chosen[chosen.spec] = chosen
            queue.sent += 1
            yield replace(chosen.spec, seed=next(seeds))

    def _keep(self, run: RunSummary, job: SuiteJob) -> None:
        if not self.explorer.counts(run):
            self._queue.back += 1
            self.results.set_hints(self.number, self.explorer.hints)
            return
        chosen = self._chosen[replace(run.spec, seed=0)]
        if chosen.spec not in self.known:
            self.known[chosen.spec] = self.results.add_combination(self.number, chosen)
            self.made[self.known[chosen.spec]] = chosen
        self.queues[self.known[chosen.spec]] = self._queue
        failures = len(group(self.seen))
        super()._keep(run, job)
        if len(group(self.seen)) > failures:
            self._repeats += [chosen] * REPEATS
        if run.exit_code is not ExitCode.VIOLATION:  # A violation ends a run early.
            self._extra_s.append(max(0.0, run.wall_s - run.spec.time_limit_s))

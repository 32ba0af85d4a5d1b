"""Runs the combinations of a suite within a time budget, here or on a Dask cluster.

A run that could not start is repeated once, and a full disk ends the suite. A run that the budget
has made too short for a verdict does not count.

Runs could share data with servers that the harness did not start, a folder path in the ``--server``
command, or a network in ``--share``, for example.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from operator import attrgetter
from pathlib import Path

from harness.core.capabilities.remote import OnOtherMachines
from harness.core.errors import DiskFull, EnvironmentFailure, HarnessError
from harness.core.plan import VM, RunSpec
from harness.core.util.processors import cores
from harness.core.util.rng import derive
from harness.core.verdict import ExitCode
from harness.runs.permission import confirm, scope
from harness.runs.plan.config import combinations
from harness.runs.plan.conflicts import MACHINE_OPTIONS
from harness.runs.plan.hosting import Hosting
from harness.runs.plan.prepare import prepare
from harness.runs.plan.system_name import system_name
from harness.series.choice.explorer import Explorer
from harness.series.driver import Budget, Executor, run_series
from harness.series.executors.dask_executor import DaskExecutor
from harness.series.executors.dask_nodes import DaskNodes
from harness.series.executors.side_by_side import on_real_nodes
from harness.series.executors.worker_pool import on_all_cores
from harness.series.exploration import Exploration
from harness.series.job import SuiteJob
from harness.series.suite_log import SuiteLog
from harness.store.full_disk import reporting_full_disk
from harness.store.suite_files import UNDER_WAY
from harness.suite_results.campaign import Combination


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
            may_run_elsewhere = elsewhere and isinstance(error, EnvironmentFailure)
            if given.is_remote or not may_run_elsewhere:
                name = system_name(asked.spec)
                named = replace(asked, spec=replace(asked.spec, target=name))
                error.args = (f"{named}: {error}",)
                raise
            spec = asked.spec
        if spec not in known:
            known.add(spec)
            yield replace(asked, spec=spec)


def specs_of(made: Iterable[Combination], explorer: Explorer | None) -> list[RunSpec]:
    """The options of a suite's runs. If the suite chooses them, the usual ones stand for all."""
    return [explorer.usual.spec] if explorer else [one.spec for one in made]


def confirm_all(specs: Iterable[RunSpec], config: Path, *, yes: bool) -> None:
    """Asks once for each set of servers on other machines, unless ``yes`` or the file allows it.

    Raises:
        UsageError: the user does not allow some runs.
    """
    groups: dict[object, tuple[RunSpec, OnOtherMachines, list[str]]] = {}
    for spec in specs:
        if not spec.is_remote or yes:
            continue
        runtime = Hosting(spec).remote
        assert isinstance(runtime, OnOtherMachines)
        _, _, faults = groups.setdefault(scope(spec, runtime), (spec, runtime, []))
        faults.extend(spec.nemeses + spec.lasting)
    machines = attrgetter(*MACHINE_OPTIONS)
    listed = combinations(config) if groups and config.exists() else ()
    allowed = {machines(in_file) for in_file, _ in listed if in_file.yes}
    for spec, remote, faults in groups.values():
        confirm(replace(spec, yes=machines(spec) in allowed), remote, faults)


def _lacking(
    log: SuiteLog, specs: Sequence[RunSpec], fits: Callable[[RunSpec], bool]
) -> Iterator[RunSpec]:
    """The listed runs that a suite still lacks: one seed of each combination, then the next seed.

    The order of the combinations differs for each seed. So if the time is too short, the missing
    runs do not always belong to the same combinations.
    """
    for seed in log.results.seeds(log.number):
        if not any(map(fits, specs)):
            return
        for spec in derive(seed, "order").sample(specs, len(specs)):
            if fits(spec) and not log.results.has(log.numbers[spec], seed):
                yield replace(spec, seed=seed)


def run_suite(
    log: SuiteLog,
    explorer: Explorer | None,
    budget: Budget,
    jobs: int,
    scheduler: str,
    fail_fast: bool,
) -> ExitCode:
    """Makes the runs that a suite still lacks.

    Call :func:`confirm_all` first. Returns VALID, or another code if the suite ended early. A full
    disk ends it too, but only sets ``log.full_disk``. With ``fail_fast``, the first finding that is
    not accepted ends it with VIOLATION. If the suite chooses its runs, a question about the
    system's design ends it with UNKNOWN.
    """
    scratch = log.out / UNDER_WAY
    shutil.rmtree(scratch, ignore_errors=True)  # left by a suite that was killed
    every = specs_of(log.made.values(), explorer)

    if explorer:
        log.results.set_checklist(log.number, explorer.rows, 0)

    def is_real(spec: RunSpec) -> bool:
        return spec.runtime not in simulators

    def run(specs: Sequence[RunSpec], part: Budget) -> bool:
        """Makes the runs of one kind. Returns whether a finding or a question ended the suite."""

        def fits(spec: RunSpec) -> bool:
            is_late = is_real(spec) and log.duration_s(spec) > part.left_s()
            return not (is_late or log.full_disk) and spec not in log.dead_ends

        job = SuiteJob(
            scratch,
            part.until,
            log.shrunk,
            yes=True,
            visits=log.visits,
            shares_counts=True,
            accepted=log.accepted,
            syncs=log.syncs,
            stuck=log.stuck,
        )
        runs: Iterable[RunSpec | None]
        if explorer:
            runs = chosen = Exploration(log, explorer, fits, part, is_real=is_real(specs[0]))
            learn, on_start = chosen.learn, chosen.learn_start
            if explorer.chooses_faults:
                job = replace(job, search_budget_s=part.left_s())
        else:
            runs, learn, on_start = _lacking(log, specs, fits), log.add_listed, None
        executor: Executor
        if not is_real(specs[0]):
            executor = DaskExecutor(scheduler, job) if scheduler else on_all_cores(job, jobs)
        elif _stays_here(specs[0], scheduler):
            job = replace(job, on_start=on_start)
            executor = on_real_nodes(specs, job, jobs, log.progress.line, ordered=False)
        else:
            job = replace(job, on_start=on_start)
            executor = DaskNodes(scheduler, job, jobs, log.progress.line)
        # Simulations are submitted in advance, so only the oldest ones take place.
        most = None if scheduler or is_real(specs[0]) else jobs or cores()
        return run_series(
            runs,
            lambda run: (learn(run) and fail_fast) or bool(explorer and log.has_question),
            executor,
            part,
            show=lambda pending: log.show(pending[:most]),
            is_awaited=is_real,
        )

    has_used_budget = False
    try:
        with reporting_full_disk(scratch):
            scratch.mkdir()
        simulators = {spec.runtime for spec in every if _has_own_time(spec, bool(scheduler))}
        turns = _turns(every, lambda spec: (is_real(spec), _stays_here(spec, scheduler)))
        for specs, share in turns:
            has_ended_early = not log.full_disk and run(specs, budget.part(share))
            if has_ended_early:
                return ExitCode.UNKNOWN if explorer and log.has_question else ExitCode.VIOLATION
        has_used_budget = not log.full_disk
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED
    except DiskFull as error:
        log.note_full_disk(error.path)
    except EnvironmentFailure as error:
        log.progress.line(f"{error}. To continue, repeat the command with --resume.")
        return error.exit_code
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
        log.store_waiting()
        if explorer:
            _store_gaps(log, explorer, has_used_budget=has_used_budget)
    return log.code


def _stays_here(spec: RunSpec, scheduler: str) -> bool:
    """Whether this process makes a run on real nodes, and not a Dask worker.

    Remote runs stay here, because two workers must not inject faults into the same machines.
    """
    return spec.is_remote or not scheduler


def _turns(
    specs: Sequence[RunSpec], kind_of: Callable[[RunSpec], tuple[bool, ...]]
) -> Iterator[tuple[list[RunSpec], float]]:
    """The runs of each kind, with their share of the remaining budget.

    Simulations would take the processors from real nodes, so each kind has its turn. The time that
    the last kind does not use goes to the others.
    """
    kinds = [[*runs] for _, runs in groupby(sorted(specs, key=kind_of), kind_of)]
    second_turns = kinds[:-1]
    for turns in (kinds, second_turns):
        for index, runs in enumerate(turns):
            remaining_runs = sum(map(len, turns[index:]))
            yield runs, len(runs) / remaining_runs


def _store_gaps(log: SuiteLog, explorer: Explorer, *, has_used_budget: bool) -> None:
    """Stores what the suite has not tested, and the budget that its checklist needs.

    A suite that has ended early names no budget, because its own may have been enough.
    """
    results, number = log.results, log.number
    results.set_checklist(number, explorer.rows, explorer.needed_budget_s if has_used_budget else 0)
    untested = explorer.untested(results.suite(number), has_used_budget=has_used_budget)
    results.set_hints(number, untested)


def _has_own_time(spec: RunSpec, elsewhere: bool) -> bool:
    """Whether a run is simulated or emulated, so that other runs cannot disturb its timing."""
    try:
        return not spec.is_remote and (prepare(spec).simulated or spec.runtime == VM)
    except EnvironmentFailure:
        if not elsewhere:  # Another machine may have what it needs.
            raise
        return spec.runtime == VM

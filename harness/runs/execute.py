"""Executes a prepared run: creates its folder, runs the engine and the checks, writes the report.

The plan, each event and the results are saved immediately, so that a crash loses nothing.
"""

from __future__ import annotations

import asyncio
import secrets
import threading
from collections.abc import Awaitable, Callable, Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TypeVar

from harness import reports
from harness.analysis.overload import unless_unfinished
from harness.checker.raft.invariants.checks import unplanned
from harness.checker.service.checks import service_results
from harness.core.application import Application
from harness.core.clients.user_code import blamed, save_details
from harness.core.errors import UsageError
from harness.core.events import (
    Checked,
    Noted,
    PhaseBegan,
    RunEnded,
    RunEvent,
    RunStarted,
    Subscriber,
)
from harness.core.plan import VM
from harness.core.protocols import Limits
from harness.core.results.outcome import RunOutcome
from harness.core.run import RunRecord
from harness.core.simulation import OwnsEventLoop
from harness.core.traits import WorkloadTraits
from harness.core.util.alarm import Alarm
from harness.core.util.interruptible import Interruptible
from harness.core.util.tasks import running_loop
from harness.core.verdict import CheckResult, Verdict
from harness.engine import PreparedRun, Recording, run_phases
from harness.engine.journal import Journal
from harness.histories.source import LATEST
from harness.reports.terminal.console import Console
from harness.reports.words import folder_command
from harness.runs.copies.counting import MarksRefused
from harness.runs.deadline import Deadline
from harness.runs.features import crash_states, emulator
from harness.runs.follow_ups import add_absent, add_needed_faults, play_scripts
from harness.runs.homes import remove, remove_damaged_files, tidy_homes
from harness.runs.judge.descriptions import described
from harness.runs.judge.full_disk import keep_sound, with_full_disk
from harness.runs.judge.live_check import InlineLiveChecker, live_checker
from harness.runs.judge.quorums import with_unread_nodes
from harness.runs.judge.run_checks import run_checks
from harness.runs.judge.set_up_mistakes import unless_set_up_is_wrong
from harness.runs.judge.verdict import ending, with_doubt
from harness.runs.local_homes import local_homes
from harness.runs.permission import confirm_run
from harness.runs.plan import plugins
from harness.runs.plan.all_faults import loses_unsynced
from harness.runs.plan.prepare import SystemRun, without_marks
from harness.runs.setup.recorder import SetupRecorder
from harness.runs.triage.known_failures import known_failures
from harness.runs.triage.steps import store_findings, triage
from harness.store.digest import digest
from harness.store.full_disk import reporting_full_disk
from harness.store.layout import HISTORY
from harness.store.load import load_evidence, load_run
from harness.store.rehearsal import save_rehearsal
from harness.store.run import RunFolder, save_judgement
from harness.suite_results.accepted import NOTHING, Accepted
from harness.workloads.definitions import define_functions

Prepared = TypeVar("Prepared", bound=PreparedRun)


def run_once(
    run: PreparedRun,
    out: Path,
    find_needed: Callable[[RunRecord], RunRecord] | None = None,
    doubt: Callable[[RunRecord], str] = lambda _: "",
    stop: Deadline | None = None,
    *,
    is_only: bool = False,
    accepted: Accepted = NOTHING,
    original: RunRecord | None = None,
) -> RunRecord:
    """Makes a run, shows it on the console, and writes its report.

    The verdict is stored and printed first. ``find_needed`` adds the faults that a violation needs.
    ``original`` is the run that this one replays.
    ``doubt`` can give a reason why a run without a violation is inconclusive.
    ``is_only`` means that no other run follows, so the link to the latest run stays true.
    If the user has ``accepted`` findings of the system, the verdict waits for the cause.
    """
    with closing(Console()) as console:
        record = run_quietly(run, out, console, stop=stop)
        if reason := doubt(record):
            record = replace(record, ending=with_doubt(record, reason))
            save_judgement(record.folder, record.ending, record.results, record.digest)
        console(RunEnded())
        has_findings = record.ending.outcome is RunOutcome.BROKEN or bool(record.ending.doubts)
        is_verdict_pending = has_findings and accepted.concerns(run.plan.spec)
        if not is_verdict_pending:
            console.verdict(record)
        try:
            record = triage(play_scripts(record, run, stop), accepted, original)
            record = add_needed_faults(record, find_needed)
            if is_only:
                record = add_absent(record, accepted)
            store_findings(record)
            if is_verdict_pending:
                is_verdict_pending = False
                console.verdict(record)
            report = reports.build(record)
            reports.write_if_possible(report)
            is_latest = is_only and (out / LATEST).resolve() == record.folder.resolve()
            console.details(report, link=out / LATEST if is_latest else None)
        except KeyboardInterrupt:
            if is_verdict_pending:
                console.verdict(record)
            console.say(
                f"  Interrupted. To get the report: {folder_command('report', record.folder)}"
            )
            return replace(record, interrupted=True)
    return record


def run_quietly(
    run: PreparedRun,
    out: Path,
    observer: Subscriber = lambda _event: None,
    checkers: Sequence[str] | None = None,
    stop: threading.Event | None = None,
) -> RunRecord:
    """Makes a run and checks it, but writes no report.

    If ``checkers`` is given, the run's other checks are left out. Another thread can set ``stop``
    to end the run. A run that is ended by ``stop`` or by an :class:`Alarm` is stored unchecked,
    unless ``stop`` is a :class:`Deadline`.

    Raises:
        UsageError: the nodes are on other machines, and the user does not allow the run.
        KeyboardInterrupt: ``stop`` was set.
        DiskFull: the run cannot be stored, and has found no violation.
    """
    confirm_run(run)
    plan = run.plan
    folder = RunFolder.create(out, plan.spec)
    define_functions(run.workload)  # Another run may have used the same names since.
    setup = SetupRecorder(plan, folder.path, simulated=run.simulated)
    with reporting_full_disk(folder.path), closing(folder):
        folder.save_plan(plan, WorkloadTraits.of(run.workload).defines)
        observer(RunStarted(plan, folder.path))
        if plan.runtime == VM:
            conducted = emulator().conduct(run, folder, observer, stop)
        else:
            folder.reserve_space()
            with Alarm() as alarm, local_homes(folder.nodes, plan.runtime, folder.copy_homes):
                conduct = _search if plan.searches_crashes else _conduct
                conducted = conduct(run, folder, setup, observer, Interruptible(alarm, stop))
                with folder.until_full():
                    save_rehearsal(folder.path, conducted.rehearsal)
                folder.finish(conducted.duration_ns)
                tidy_homes(folder.nodes)
        limits = Limits()
        if isinstance(stop, Deadline):
            limits = stop.limits()
        elif stop is not None and stop.is_set():
            raise KeyboardInterrupt
        names = [name for name in run.checkers if checkers is None or name in checkers]
        names = keep_sound(folder, conducted, names)
        application = WorkloadTraits.of(run.workload).application
        record = _judge(names, folder, conducted, observer, application, limits)
        folder.save_judgement(record.ending, record.results, record.digest)
    if not record.ending.exit_code:
        remove_damaged_files(folder.nodes)
    with_setup = partial(setup.added_to, record)
    record = record.extras.attempt(
        "record of the set-up", with_setup, record, budgeted=not run.simulated
    )
    return with_full_disk(record, folder.full)


def run_blocking(run: PreparedRun, out: Path, *, plays_scripts: bool = True) -> RunRecord:
    """Like :func:`run_quietly`, but also works in a thread that already runs an event loop."""

    def make(stop: threading.Event | None = None) -> RunRecord:
        record = run_quietly(run, out, stop=stop)
        return play_scripts(record, run, stop) if plays_scripts else record

    if not running_loop():
        return make()
    confirm_run(run)  # In the other thread, Ctrl-C would not end the question.
    stop = threading.Event()
    with ThreadPoolExecutor(1) as other:
        try:
            return other.submit(make, stop).result()
        finally:
            stop.set()  # Ctrl-C and time limits interrupt only this thread.


def going_on(run: Prepared, accepted: Accepted) -> Prepared:
    """A run that gets past accepted findings. It simulates fixes, repairs, or just continues."""
    if not accepted.concerns(run.plan.spec):
        return run
    run = with_known_syncs(run, accepted.added_syncs(run.plan.spec))
    plan = replace(run.plan, spec=replace(run.plan.spec, keep_going=True))
    return replace(run, plan=plan, known_failures=known_failures(plan, accepted), has_accepted=True)


def with_known_syncs(run: Prepared, names: Collection[str]) -> Prepared:
    """Adds missing syncs to a new run that can lose unsynced data. A replay keeps its plan."""
    plan = run.plan
    is_new = isinstance(run, SystemRun) and not run.is_stored
    if not names or not is_new or plan.simulated:
        return run
    if not any(map(loses_unsynced, plan.spec.nemeses)):
        return run
    return replace(run, plan=plan.with_syncs(names))


def completed(record: RunRecord) -> RunRecord:
    """Returns the record, or raises KeyboardInterrupt if the user has interrupted its run."""
    if record.interrupted:
        raise KeyboardInterrupt
    return record


def _conduct(
    prepared: PreparedRun,
    folder: RunFolder,
    setup: SetupRecorder,
    observer: Subscriber,
    loop: Interruptible,
) -> Recording:
    """Runs the engine, and returns what it recorded."""
    done = Recording()

    async def run() -> None:
        watch = live_checker(prepared, folder.path / HISTORY)
        inline = [watch] if isinstance(watch, InlineLiveChecker) else []
        subscribers: tuple[Subscriber, ...] = (folder, *inline, setup, observer)
        try:
            await run_phases(prepared, folder.nodes, secrets.token_hex(4), subscribers, done, watch)
        except MarksRefused as refusal:
            for home in folder.nodes.iterdir():
                remove(home)
            again = without_marks(prepared, str(refusal))
            await run_phases(again, folder.nodes, secrets.token_hex(4), subscribers, done, watch)

    _in_loop(run, prepared, folder, done, loop)
    return done


def _search(
    run: PreparedRun,
    folder: RunFolder,
    setup: SetupRecorder,
    observer: Subscriber,
    loop: Interruptible,
) -> Recording:
    """Searches crash states, and stores the findings, even after an interruption."""

    def judge(further: RunFolder, recorded: Recording) -> RunRecord:
        application = WorkloadTraits.of(run.workload).application
        record = _judge(run.checkers, further, recorded, lambda _: None, application, Limits())
        record = store_findings(triage(setup.at(further.path).added_to(record)))
        reports.write_if_possible(record)
        return record

    def keep_notes(event: RunEvent) -> None:
        if isinstance(event, Noted):
            folder(event)

    done = Recording()
    search = crash_states().search(run, folder.nodes, Journal(keep_notes, setup, observer))
    _in_loop(search.conduct, run, folder, done, loop)
    search.store(folder, done, judge)
    return done


def _in_loop(
    run: Callable[[], Awaitable[None]],
    prepared: PreparedRun,
    folder: RunFolder,
    done: Recording,
    loop: Interruptible,
) -> None:
    """Runs a coroutine, and notes in ``done`` what has ended it early."""
    runtime = prepared.runtime
    try:
        with reporting_full_disk(folder.path):
            loop.run(run, runtime.new_loop if isinstance(runtime, OwnsEventLoop) else None)
    except (KeyboardInterrupt, asyncio.CancelledError) as error:
        done.error = error
    except Exception as error:
        done.error = blamed(error)
        save_details(done.error, folder.path)
    done.interrupted = loop.interrupted


def _judge(
    checkers: Sequence[str],
    folder: RunFolder,
    done: Recording,
    observer: Subscriber,
    application: Application | None,
    limits: Limits,
) -> RunRecord:
    """Runs the checks on the data in the run's folder, and adds their results to the record."""
    now_ns = done.searched_ns or done.duration_ns
    observer(PhaseBegan(now_ns, "check"))
    folder.seal()
    record = load_run(folder.path)
    evidence = replace(load_evidence(folder.path, record), application=application)
    # A full disk may have kept these events out of the folder.
    events = [*evidence.events, *folder.measured, folder.assertions]
    of_servers = service_results(replace(evidence, events=events))
    results: list[CheckResult] = []
    unexplained: dict[str, CheckResult] = {}

    def store(result: CheckResult) -> None:
        """Saves a violation as soon as it is proven, before its check has explained it."""
        unexplained[result.checker] = result
        known = [*results, result, *of_servers]
        folder.save_judgement(ending(record, known, done.error), known)

    def keep(result: CheckResult) -> None:
        """Adds the final result of a check, and reports it to the observer."""
        # A check that fails in its explanation has still proven the violation.
        proven = unexplained.pop(result.checker, result)
        if result.verdict is not Verdict.INVALID:
            result = proven
        if not record.noticed:
            result = unless_unfinished(result, of_servers)
        result = with_unread_nodes(result, record, of_servers)
        results.append(result)
        observer(Checked(now_ns, result))

    if done.origin_ns is not None:
        evidence = replace(evidence, on_violation=store)
        try:
            further = unplanned(folder.meta.checkers, evidence)
            run_checks([*map(plugins.checker, checkers), *further], evidence, limits, keep)
        except KeyboardInterrupt as error:
            done.error, done.interrupted = error, True
        except Exception as error:
            failure = blamed(error)
            # A check may be unable to read the operations of a run that ended early.
            if done.error is None or not isinstance(failure, UsageError):
                done.error = failure
                save_details(failure, folder.path)
    results += [*unexplained.values(), *of_servers]
    record = replace(record, results=described(results), ending=ending(record, results, done.error))
    return replace(
        unless_set_up_is_wrong(record),
        digest=digest(folder.path),
        interrupted=done.interrupted,
        unused_disks=done.unused_disks,
    )

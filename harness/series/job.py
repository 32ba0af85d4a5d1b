"""Makes one of many runs, and returns a :class:`RunSummary`."""

from __future__ import annotations

import sys
import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import redirect_stdout
from dataclasses import dataclass, field, replace
from functools import partial
from hashlib import sha256
from io import BytesIO, TextIOWrapper
from multiprocessing.connection import Connection
from pathlib import Path
from socket import socket
from tempfile import TemporaryDirectory

from harness.analysis.overload import was_overloaded
from harness.checker.checks.registry import TRACED
from harness.core.checklist import ASSERTION, CHECKLIST
from harness.core.clients.user_code import blamed
from harness.core.errors import DiskFull, HarnessError
from harness.core.faults import FaultRecord
from harness.core.history.steps import only_reads
from harness.core.isolation import ISOLATION_LEVELS, describe_level
from harness.core.modes import mode_of
from harness.core.operations import Outcome, is_answer
from harness.core.plan import RunSpec
from harness.core.points import CRASH_POINT, visits_of
from harness.core.protocols import HasLimits, HasTrace
from harness.core.results.causes import Cause
from harness.core.results.extras import FULL_DISK
from harness.core.results.findings import Finding, leading_violation
from harness.core.results.outcome import RunOutcome
from harness.core.run import RunRecord
from harness.core.server_assertions import satisfied
from harness.core.traits import WorkloadTraits
from harness.core.util.signals import noting_ctrl_c
from harness.core.verdict import REPAIRS, Doubt, ExitCode, Sign, Verdict, gravest
from harness.core.walks import STORY, as_ordinary, tallies_of
from harness.debug.shrink.plan_search import shrink
from harness.debug.shrink.shrink import first_failure
from harness.debug.shrink.simulated_trials import SimulatedTrials
from harness.debug.wanted import first_violation, violations, worst_violation
from harness.engine import PreparedRun
from harness.privacy.public import public, redactor_for
from harness.reports import json_line
from harness.reports.evidence import Evidence, evidence_of
from harness.runs.deadline import Deadline
from harness.runs.execute import going_on, run_once, run_quietly, with_known_syncs
from harness.runs.judge.adequacy import MIN_WRITES
from harness.runs.judge.load_gaps import kinds_of_call, low_rate
from harness.runs.plan.prepare import prepare
from harness.runs.plan.workload import workload_kind
from harness.runs.triage.steps import store_findings, triage
from harness.runs.versions import versions
from harness.series.starts import Start, ignores_time_limit
from harness.store import is_run_folder, load_run
from harness.store.full_disk import reporting_full_disk
from harness.store.results import pack
from harness.suite_results.accepted import NOTHING, Accepted, with_id
from harness.suite_results.campaign import RunSummary
from harness.suite_results.checklist import counts_of, learnt_in
from harness.suite_results.figures import RunFigures, figures_of

_WITHOUT_VERDICT = ExitCode.INTERRUPTED, ExitCode.INADEQUATE, ExitCode.UNKNOWN
STOP_S = 0.3
"""How long servers without traces may take to stop at the end. No check depends on it."""


def found_by(record: RunRecord) -> tuple[str, ...]:
    """The names of the checks that found a violation."""
    return tuple(item.checker for item in record.results if item.verdict is Verdict.INVALID)


def found_ns(record: RunRecord) -> int | None:
    """When the first violation became certain, in nanoseconds since the load began.

    If this time is unknown, returns the end of the run. Returns None if there is no violation.
    """
    if not found_by(record):
        return None
    times = [at_ns for _, at_ns in violations(record)]
    if record.noticed is not None:
        times.append(record.noticed.noticed_ns)
    return min(times, default=record.duration_ns)


def summary_of(record: RunRecord, spec: RunSpec, wall_s: float) -> RunSummary:
    """Converts the record of a run to its summary."""
    ending = record.ending
    worst = leading_violation(ending.own, record.results)
    planned_checks = record.plan.checkers if record.plan else ()
    signs = {doubt.kind for doubt in ending.doubts}
    has_only_signs = ending.exit_code is ExitCode.UNKNOWN and Sign.NO_VERDICT not in signs
    return RunSummary(
        spec=spec,
        word=ending.word,
        exit_code=ending.exit_code,
        sentence=ending.sentence,
        found_by=found_by(record),
        found_ns=found_ns(record),
        virtual_s=record.duration_ns / 1e9,
        wall_s=wall_s,
        digest=record.digest,
        outside=any(name in planned_checks and name not in TRACED for name in found_by(record)),
        interrupted=record.interrupted,
        kind=_kind(record),
        symptom=worst[1].kind if worst else "",
        findings=ending.findings,
        doubt=next(iter(ending.open_doubts), None),
        otherwise=ending.otherwise if has_only_signs else None,
        overloaded=was_overloaded(record.results),
        full_disk=str(record.folder) if FULL_DISK in record.missing else "",
    )


def without_run(spec: RunSpec, raised: Exception) -> RunSummary:
    """The summary of a run that an error has left without a record. Raises a bug again."""
    if not isinstance(error := blamed(raised), HarnessError):
        raise raised
    full_disk = error.path if isinstance(error, DiskFull) else ""
    code = error.exit_code
    return RunSummary(spec, code.name.lower(), code, str(error), full_disk=full_disk)


def _kind(record: RunRecord) -> str:
    """Says how a failure was noticed. The text is empty if the run passed.

    For a violation, the text names the check that found the first violation, and the most severe
    finding of this check. For any other failure, it is the outcome.
    """
    if record.ending.beside and (own := leading_violation(record.ending.own, record.results)):
        result, anomaly = own  # The first violation may be of another finding.
        return f"{result.checker}: {anomaly.kind}"
    first = first_violation(record)
    found = gravest(check for check in record.results if first and check.checker == first.checker)
    if found is not None:
        result, anomaly = found
        return f"{result.checker}: {anomaly.kind}"
    return "" if record.ending.exit_code is ExitCode.VALID else record.ending.word


def effective_faults(faults: Sequence[FaultRecord]) -> tuple[str, ...]:
    """The nemesis of each fault that took effect.

    A walk does not count itself. Each of its steps counts as the ordinary fault that it resembles.
    A power loss without files counts as a kill.
    """
    return tuple(
        as_ordinary(fault).effective_kind
        for fault in faults
        if fault.had_any_effect and STORY not in fault.took_effect.figures
    )


def scope_of(spec: RunSpec) -> object:
    """Returns the key under which a suite adds up the visits of runs to fault points.

    A search of crash states has its own keys, because it makes far more visits than faults do, and
    its states depend on the number of nodes.
    """
    return spec.target, len(spec.node_names) if mode_of(spec).restores_disks else None


def _visits(record: RunRecord) -> dict[str, Counter[str]]:
    """The visits to fault points and to the rows of the checklist, by their kind."""
    assert record.plan
    visits = visits_of(record.faults, record.results)
    for tally in tallies_of(record.faults):
        visits.setdefault(CRASH_POINT, Counter()).update(tally.crash_points)
    overwrites = bool(WorkloadTraits.of(workload_kind(record.plan.spec)).overwrite)
    unrepaired = tuple(result for result in record.results if result.checker != REPAIRS)
    failed_ns = found_ns(replace(record, results=unrepaired))
    visits[CHECKLIST] = counts_of(record, failed_ns, overwrites=overwrites)
    visits[ASSERTION] = Counter(satisfied(record.results))
    return {kind: counts for kind, counts in visits.items() if counts}


def _figures(record: RunRecord) -> RunFigures:
    """The run's figures without secrets, and with the versions of the tested programs only."""
    assert record.plan
    of_harness = versions()
    programs = {
        name: version for name, version in record.plan.versions.items() if name not in of_harness
    }
    figures = replace(figures_of(record), versions=programs, kinds=kinds_of_call(record))
    if "rate" in record.plan.spec.given:
        figures = replace(figures, low_rate=next(low_rate(record), ""))
    return public(figures, redactor_for(record.plan.spec, record.secrets))


def first_sentences(record: RunRecord, finding: Finding) -> tuple[str, ...]:
    """The evidence with which the report of one of a run's findings begins."""
    folder = record.folder / finding.witness.folder
    if finding.witness.folder and is_run_folder(folder):
        record = load_run(folder)
    shown = leading_violation(finding, record.results)
    if not (record.plan and shown):
        return ()
    _, anomaly = shown
    collect_evidence = partial(evidence_of, record, anomaly, finding.harm)
    lines = record.extras.attempt("evidence", collect_evidence, Evidence())
    return public(tuple(filter(None, lines)), redactor_for(record.plan.spec, record.secrets))


@dataclass(frozen=True, slots=True)
class Job:
    """Makes a run in a temporary folder. Objects of this class can be sent to another process.

    Attributes:
        folder: holds the folders of the runs. A killed process may leave some there.
        until: the end of the budget, in seconds since the epoch.
        yes: allows faults on other machines.
        parent: see :class:`Deadline`.
        live_orders: see :class:`PreparedRun`.
        visits: those of earlier runs to fault points, by :func:`scope_of`. The caller updates them.
        shares_counts: whether walks of one system learn from each other while they take place.
        accepted: the user's accepted findings. Other machines do not have the file.
        syncs: the missing syncs that earlier runs have found, by system. The caller updates them.
        stuck: the systems that have once used up the longest time for a recovery. The caller
            updates them.
        on_start: hears at once how long the servers took. In a worker, ``parent`` does.
        search_budget_s: a chosen search whose time limit does not end it gets a share of this time.
    """

    folder: Path
    until: float = float("inf")
    yes: bool = field(default=False, kw_only=True)
    parent: Connection | None = field(default=None, kw_only=True)
    live_orders: socket | None = field(default=None, kw_only=True)
    visits: Mapping[object, Mapping[str, int]] = field(default_factory=dict, kw_only=True)
    shares_counts: bool = field(default=False, kw_only=True)
    accepted: Accepted = field(default=NOTHING, kw_only=True)
    syncs: Mapping[str, frozenset[str]] = field(default_factory=dict, kw_only=True)
    stuck: Collection[str] = field(default=(), kw_only=True)
    on_start: Callable[[Start], None] | None = field(default=None, kw_only=True)
    search_budget_s: float = field(default=float("inf"), kw_only=True)

    def __call__(self, spec: RunSpec) -> RunSummary:
        """Makes the run and returns its summary. If it cannot be prepared, this has the error."""
        try:
            with reporting_full_disk(self.folder), TemporaryDirectory(dir=self.folder) as folder:
                return self.summary(spec, Path(folder))
        except DiskFull as error:
            return without_run(spec, error)

    def summary(self, spec: RunSpec, out: Path) -> RunSummary:
        """Makes the run in ``out``, and returns its summary, also after an error of the run."""
        deadline = Deadline(self.until, self.parent)
        try:
            run = going_on(prepare(replace(spec, yes=self.yes)), self.accepted)
            run = with_known_syncs(run, self.syncs.get(spec.target, ()))
            # A simulated run only computes, so other processes do not count.
            clock = time.process_time if run.simulated else time.perf_counter
            began = clock()
            if run.simulated:
                record = run_quietly(run, out)
            else:
                if spec.target in self.stuck:
                    run = replace(run, plan=replace(run.plan, patience=1))
                run = replace(run, visits=self.visits.get(scope_of(spec), {}))
                run = replace(run, shared_counts=self._shared_counts(spec))
                run = replace(run, live_orders=self.live_orders)
                run = replace(run, on_start=partial(self._started, spec, deadline, time.time()))
                record = self.make(replace(run, on_load=deadline.on_load), out, deadline)
        except Exception as raised:
            return without_run(spec, raised)
        wall_s = clock() - began
        needs_triage = self.accepted.concerns(run.plan.spec) or record.ending.doubts
        if needs_triage and not record.ending.findings:
            record = store_findings(triage(record, self.accepted))
        tried = summary_of(record, spec, wall_s)
        ending = record.ending
        if run.simulated and isinstance(run.target, HasLimits):
            tried = replace(tried, limits=run.target.limits)
        if any(one.accepted for one in (*ending.findings, *ending.doubts)):  # type: ignore[attr-defined]
            tried = replace(tried, judged=ending)
        if deadline.has_cut() and not run.simulated:
            tried = replace(tried, interrupted=tried.interrupted and not deadline.is_over())
            # A check may only have lacked its time. Any other doubt is a sign of a defect.
            has_sign = any(doubt.kind is not Sign.NO_VERDICT for doubt in ending.open_doubts)
            if ending.command_exit_code in _WITHOUT_VERDICT and not has_sign:
                return replace(tried, cut=deadline.phase)
        return self.complete(record, tried)

    def _shared_counts(self, spec: RunSpec) -> Path | None:
        name = sha256(spec.target.encode()).hexdigest()
        return self.folder / f"{name}.sqlite" if self.shares_counts else None

    def _started(self, spec: RunSpec, deadline: Deadline, began: float, start_s: float) -> None:
        """Reports how long the servers took to start, and limits a search to its share of time."""
        start = Start(spec.nodes, start_s)
        mode = mode_of(spec)
        if self.parent:
            self.parent.send(start)
        elif self.on_start:
            self.on_start(start)
        if ignores_time_limit(mode) and self.search_budget_s < float("inf"):
            longest_s = start.search_share * self.search_budget_s
            deadline.shorten(began + longest_s, start.further_s(mode))

    def make(self, run: PreparedRun, out: Path, deadline: Deadline) -> RunRecord:
        """Makes a run that is not simulated."""
        if not isinstance(run.target, HasTrace):
            run = replace(run, stop_s=STOP_S)
        return run_quietly(run, out, deadline.observe, stop=deadline)

    def complete(self, _record: RunRecord, tried: RunSummary) -> RunSummary:
        """Returns the final summary. A subclass can add data from the run's folder."""
        return tried


@dataclass(frozen=True, slots=True)
class KeptJob(Job):
    """Makes a run as ``harness run`` does. In a worker, its output goes into the summary."""

    def __call__(self, spec: RunSpec) -> RunSummary:
        output = TextIOWrapper(BytesIO(), "utf-8", "replace")
        with redirect_stdout(output if self.parent else sys.stdout):
            tried = self.summary(spec, self.folder)
        output.seek(0)
        return replace(tried, output=output.read())

    def make(self, run: PreparedRun, out: Path, deadline: Deadline) -> RunRecord:
        return run_once(run, out, stop=deadline, accepted=self.accepted)

    def complete(self, record: RunRecord, tried: RunSummary) -> RunSummary:
        return replace(tried, folder=record.folder, json=json_line(record))


SHRUNK_EACH = 3
"""How many failures with the same symptom are shrunk."""

TRIALS = 60
"""The maximum number of runs to shrink one failure."""


@dataclass(frozen=True, slots=True)
class SuiteJob(Job):
    """Makes a run of a suite. It is repeated once if it could not run, or a check has no verdict.

    If a simulated run has a violation, the run is shrunk to find the faults that cause the
    violation. The summary of a failed run includes the run's folder.

    Attributes:
        known: how many failures with each symptom were already shrunk. After :data:`SHRUNK_EACH`
            of them, no more are shrunk. The caller updates the numbers between runs.
    """

    known: Counter[str] = field(default_factory=Counter)

    def __call__(self, spec: RunSpec) -> RunSummary:
        """Makes the run, and repeats it once if that can settle it. Returns its summary."""
        tried = Job.__call__(self, spec)
        if tried.interrupted or tried.full_disk or tried.cut:
            return tried
        code = tried.without_accepted().exit_code
        lacks_verdict = tried.doubt and tried.doubt.kind is Sign.NO_VERDICT
        if code is ExitCode.ENVIRONMENT or (code is ExitCode.UNKNOWN and lacks_verdict):
            again = Job.__call__(self, spec)
            # A repeat that has tested too little settles nothing.
            is_useless = again.cut or (lacks_verdict and again.exit_code is ExitCode.INADEQUATE)
            return tried if is_useless else replace(again, before=tried.sentence)
        if code is ExitCode.INADEQUATE and tried.lacks_writes:
            return self._without_writes(tried)
        return tried

    def _without_writes(self, tried: RunSummary) -> RunSummary:
        """Repeats a run in which no write succeeded, and returns the summary that counts.

        If the repeat has no writes either, the options may not fit the system. If it has writes,
        the first run is a sign of a defect. An overloaded run is not repeated.
        """
        again = tried if tried.overloaded else Job.__call__(self, tried.spec)
        if again.exit_code is ExitCode.VIOLATION:
            return replace(again, before=tried.sentence)
        if again.only_read or not again.operations:
            return tried
        sentence = f"{tried.sentence} A second run with the same options took writes."
        doubt = with_id(Doubt(Sign.NO_WRITE, sentence, "Read the servers' logs."), tried.spec)
        if self.accepted.reason_for(doubt, tried.spec):
            return replace(again, before=tried.sentence)
        word = RunOutcome.UNDECIDED.word
        return replace(tried, word=word, kind=word, exit_code=ExitCode.UNKNOWN, doubt=doubt)

    def complete(self, record: RunRecord, tried: RunSummary) -> RunSummary:
        """Adds the run's folder, its cause and its necessary faults, if the run failed.

        The folder of a run that passed is usually removed, so its sentence gets the level that it
        kept. On real nodes, the suite may keep it for an outage.
        """
        if tried.interrupted:
            return tried
        faults = effective_faults(record.faults)
        successful = [op.call for op in record.history.operations if op.outcome is Outcome.OK]
        only_read = all(map(only_reads, successful))
        tried = replace(tried, faults=faults, operations=len(successful), only_read=only_read)
        if successful and only_read:
            failed = (op for op in record.history.operations if not is_answer(op.outcome, op.error))
            writes = sum(not only_reads(op.call) for op in failed)
            tried = replace(tried, lacks_writes=writes >= MIN_WRITES)
        diskless = any(fault.only_killed for fault in record.faults)
        if tried.spec.services:  # There, a fault sees only the disks of one service.
            diskless = record.unused_disks and not only_read
        checks = tuple(
            (result.checker, result.description or describe_level(result.checker), result.word)
            for result in record.results
        )
        tally = next(iter(tallies_of(record.faults)), None)
        figures = _figures(record) if record.plan else None
        tried = replace(tried, diskless=diskless, checks=checks, tally=tally, figures=figures)
        has_verdict = {tried.exit_code, tried.otherwise} & {ExitCode.VALID, ExitCode.VIOLATION}
        if has_verdict:
            tried = replace(tried, points=_visits(record))
        elif learnt := learnt_in(record):
            tried = replace(tried, points={CHECKLIST: learnt})
        if tried.exit_code is ExitCode.VALID:
            kept = (result for result in record.results if result.checker in ISOLATION_LEVELS)
            levels = (f" Isolation: {result.reason}." for result in kept)
            if figures and figures.outages and not figures.simulated:
                tried = replace(tried, packed=pack(record.folder))
            return replace(tried, sentence=tried.sentence + "".join(levels))
        return self._with_failure(record, tried)

    def _with_failure(self, record: RunRecord, tried: RunSummary) -> RunSummary:
        """Adds the folder, the cause and the findings of a run that has not passed."""
        shape = "" if tried.is_accepted else self._needed_faults(record, tried)
        if not (record.ending.findings or record.ending.doubts):
            record = store_findings(triage(record))
        record.missing.pop(FULL_DISK, None)  # The suite reports a full disk once.
        return replace(
            tried,
            sentence=" ".join((tried.sentence, *record.not_shown)),
            cause=(record.ending.cause or Cause()).id,
            shape=shape,
            packed=pack(record.folder),
            findings=record.ending.findings,
            evidence={one.id: first_sentences(record, one) for one in record.ending.findings},
        )

    def _needed_faults(self, record: RunRecord, tried: RunSummary) -> str:
        """Shrinks a failure, and returns the kinds of faults that are enough to cause it.

        The text is empty if the search was not possible or not complete.
        """
        wanted = worst_violation(record)
        simulated = record.plan is not None and record.plan.simulated
        if wanted is None or not simulated or self.known[tried.symptom] >= SHRUNK_EACH:
            return ""
        # A result that arrives after the end of the budget is lost, and its violation with it.
        until = time.monotonic() + (self.until - time.time()) / 2
        trials = SimulatedTrials(wanted, self.folder, until, most=TRIALS)
        try:
            with reporting_full_disk(self.folder), noting_ctrl_c(trials.interrupt):
                least = shrink(first_failure(record, wanted), trials.once)
        except (DiskFull, KeyboardInterrupt):
            return ""  # The violation itself must not get lost.
        if trials.is_over() or trials.is_interrupted:
            return ""  # an incomplete search depends on the speed of the machine
        return ", ".join(sorted(least.fault_kinds())) or "no fault"

"""Stores and shows each run of a suite as soon as it has ended."""

from __future__ import annotations

import shutil
from collections import Counter
from collections.abc import Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from statistics import median
from typing import Protocol

from harness import reports
from harness.core.checklist import OF_SERVERS, SURVIVED_SHORT
from harness.core.errors import DiskFull
from harness.core.findings import Family, family_of
from harness.core.modes import COPY_SEARCH
from harness.core.plan import RunSpec
from harness.core.results.extras import FULL_DISK
from harness.core.results.findings import Finding
from harness.core.results.outcome import RunOutcome
from harness.core.verdict import Doubt, ExitCode, Sign, worst_exit
from harness.core.walks import load_s
from harness.privacy.public import public, redactor_for
from harness.reports.exports.suites import label, title
from harness.reports.words import outcome, outcomes
from harness.runs.deadline import AFTER_LOAD_S
from harness.series.dead_ends import DeadEnds
from harness.series.job import scope_of
from harness.store import load_run
from harness.store.full_disk import reporting_full_disk
from harness.store.results import Results, unpack
from harness.suite_results.accepted import NOTHING, Accepted, fix_of
from harness.suite_results.campaign import AcceptedRuns, Combination, RunSummary, SuiteFailure
from harness.suite_results.grouping import each_id_once, gist, group


class Progress(Protocol):
    """Shows the progress of a suite."""

    details: Sequence[str]
    """Lines that are visible until they are replaced."""

    def __enter__(self) -> object: ...

    def __exit__(self, *_error: object) -> None: ...

    def step(self, words: str, run: str = "") -> None:
        """Counts a run that has ended. ``words`` are about all runs, and ``run`` about this one."""

    def line(self, text: str) -> None:
        """Prints a line that stays visible."""

    def log(self, text: str) -> None:
        """Prints a line, unless :attr:`details` are visible."""


@dataclass(slots=True)
class SuiteLog:
    """What a suite has found so far.

    Attributes:
        keep: the number of folders that are kept for each symptom of a failure.
        made: the stored combinations by their numbers.
        numbers: the number of each combination, by its options.
        shrunk: how many failures with each symptom were shrunk.
        accepted: the user's accepted findings.
        code: VALID, or the exit code of a run that has ruled out further runs.
        syncs: the missing syncs that were found, by system. Later runs simulate their fixes.
        has_question: whether a run has asked about a design that further runs would meet too.
        stuck: the systems that have stopped serving. Later runs wait for them only the usual time.
    """

    results: Results
    number: int
    out: Path
    keep: int
    progress: Progress
    accepted: Accepted = NOTHING
    made: dict[int, Combination] = field(init=False)
    numbers: dict[RunSpec, int] = field(init=False)
    dead_ends: DeadEnds = field(default_factory=DeadEnds)
    shrunk: Counter[str] = field(default_factory=Counter)
    code: ExitCode = ExitCode.VALID
    visits: dict[object, Counter[str]] = field(default_factory=dict)
    syncs: dict[str, frozenset[str]] = field(default_factory=dict)
    stuck: list[str] = field(default_factory=list)
    has_question: bool = False
    _short: list[tuple[int, RunSummary]] = field(default_factory=list)
    """The runs whose only doubt is a write with too few copies, with their combinations."""
    _full_disk: str = ""
    _waiting: list[tuple[RunSummary, int]] = field(default_factory=list)
    """The runs whose folders did not fit on the disk, each with the number of its combination."""
    _seen: dict[str, dict[Hashable, Finding]] = field(default_factory=dict)
    """The findings of each system, by their gist."""
    _shown: set[str] = field(default_factory=set)
    """The ids of the accepted findings that have shown."""
    _asked: set[Sign] = field(default_factory=set)
    _extra_s: list[float] = field(default_factory=list)
    _words: Counter[str] = field(default_factory=Counter)
    _failures: list[str] = field(init=False)

    def __post_init__(self) -> None:
        self.made = self.results.combinations(self.number)
        self.numbers = {made.spec: number for number, made in self.made.items()}
        for number, made in self.made.items():
            self._count(made.spec, self.results.visits(number))
            self._words.update(made.words)
        suite = self.results.suite(self.number)
        earlier: list[SuiteFailure | AcceptedRuns] = [*suite.failures, *suite.accepted]
        for found in earlier:
            self._learn_syncs(found.first.spec, [found.finding])
        self._read_failures()

    @property
    def full_disk(self) -> str:
        """A path that could not be written because the disk was full. Then no more runs begin."""
        return self._full_disk or self.results.full_disk

    def note_full_disk(self, path: str) -> None:
        """Sets :attr:`full_disk`, unless it is set already."""
        self._full_disk = self._full_disk or path

    def _read_failures(self) -> None:
        failures = self.results.suite(self.number).failures
        self._failures = [f"✕ {one.system}  {title(one)}" for one in failures if one.symptoms]

    def show(self, running: Sequence[RunSpec]) -> None:
        """Shows the current runs, and the violations so far."""
        runs = [f"  running  {label(Combination(spec))}, seed {spec.seed}" for spec in running]
        self.progress.details = [*_first(runs), *_first(self._failures)]

    def _count(self, spec: RunSpec, visits: Mapping[str, int]) -> None:
        total = Counter(self.visits.get(scope_of(spec)))  # A thread may be sending the old one.
        total.update(visits)
        self.visits[scope_of(spec)] = total

    def _learn_syncs(self, spec: RunSpec, findings: Iterable[Finding | None]) -> None:
        """Notes and prints the missing syncs that are new, so that later runs simulate them."""
        known = self.syncs.get(spec.target, frozenset())
        found = {name for finding in findings if finding for name in fix_of(finding)}
        if new := sorted(found - known - self.accepted.added_syncs(spec)):
            self.syncs[spec.target] = known.union(new)
            words = f"Later runs with power losses simulate this fix: “{'; '.join(new)}”."
            self.progress.line(public(words, redactor_for(spec)))

    def duration_s(self, spec: RunSpec) -> float:
        """How much of the budget a run on real nodes needs, with its set-up and its checks."""
        return spec.time_limit_s + median(self._extra_s or [0]) + AFTER_LOAD_S

    def add(self, run: RunSummary, combination: Combination) -> bool:
        """Stores and shows a run. Returns whether it is a new failure.

        A run that the budget or a full disk cut short is not stored, so ``--resume`` repeats it.
        """
        self.note_full_disk(run.full_disk)
        if run.is_lost:
            return False
        if run.cut:
            words = f"The budget ended in the phase “{run.cut}”, so this run does not count"
            self.say(f"{words}: {label(combination)}, seed {run.spec.seed}", run)
            return False
        if combination.spec not in self.numbers:
            self.numbers[combination.spec] = self.results.add_combination(self.number, combination)
        number = self.numbers[combination.spec]
        with_accepted = run
        run = self._without_accepted(run)
        try:
            self.results.add(number, run, self._keep_folder(run, number))
        except DiskFull as error:
            self.note_full_disk(error.path)
            self._waiting.append((run, number))
        else:
            with suppress(DiskFull):  # The verdict does not need these folders.
                self._keep_worst_outages(with_accepted, number)
        for kind in run.points.keys() - {*OF_SERVERS}:
            self._count(run.spec, run.points[kind])
        if family_of(with_accepted.symptom) == Family.OUTAGE:
            self.stuck.append(run.spec.target)
        self.shrunk[run.symptom] += bool(run.shape)
        has_new_failure = False
        if run.exit_code is ExitCode.VIOLATION:
            has_new_failure = self._show_new_failures(run, combination)
        else:
            self._note_extra_time(run)
        self._learn_syncs(run.spec, run.findings)
        is_new_dead_end = self.dead_ends.add(with_accepted)
        if is_new_dead_end:
            self.code = worst_exit([self.code, run.exit_code])
            self.say(f"{label(combination)} gets no more runs. {run.sentence}", run)
        self._words[run.word] += 1
        if run.doubt and run.doubt.kind is Sign.FEW_COPIES and run.otherwise is not None:
            self._short.append((number, run))
        self._settle_copies()
        if run.doubt and run.doubt.is_question and run.exit_code is ExitCode.UNKNOWN:
            self._ask(run.doubt, run)
        self.progress.step(outcomes(self._words), f"{outcome(run.word):<6}  {label(combination)}")
        return has_new_failure

    def _show_new_failures(self, run: RunSummary, combination: Combination) -> bool:
        """Prints each finding of a run that is a new failure. Returns whether there is one."""
        new = [finding for finding in run.unaccepted if self._is_new(run.spec.target, finding)]
        for finding in new:
            self._read_failures()
            words = f"{label(combination)}, seed {run.spec.seed}: {finding.witness.sentence}"
            self.progress.log(public(words, redactor_for(run.spec)))
        return bool(new)

    def _note_extra_time(self, run: RunSummary) -> None:
        """Notes how much longer than its load a run took, for :meth:`duration_s`."""
        loaded_s = load_s(run.spec.time_limit_s, run.tally)
        if run.wall_s > loaded_s and not run.judged:
            self._extra_s.append(run.wall_s - loaded_s)

    def _ask(self, doubt: Doubt, run: RunSummary) -> None:
        """Sets ``has_question`` for a question about failovers or copies. Prints any other once.

        The other questions leave most steps possible, so the suite can still find violations.
        """
        if doubt.kind in (Sign.NO_FAILOVER, Sign.FEW_COPIES):
            self.has_question = True
        elif doubt.kind not in self._asked:
            self._asked.add(doubt.kind)
            self.say(str(doubt), run)

    def add_listed(self, run: RunSummary) -> bool:
        """Like :meth:`add`, for a run of a combination that the user has listed."""
        return self.add(run, self.made[self.numbers[replace(run.spec, seed=0)]])

    def _is_new(self, system: str, finding: Finding) -> bool:
        """Notes a finding. Returns whether it raises the number of the system's failures."""
        seen = self._seen.setdefault(system, {})
        if gist(finding) in seen:
            return False
        before = len(each_id_once(group(seen.values())))
        seen[gist(finding)] = finding
        return len(each_id_once(group(seen.values()))) > before

    def _settle_copies(self) -> None:
        """Drops the doubt about too few copies from stored runs, once a power loss has refuted it.

        If a write with too few copies has survived a power loss, the count of copies was wrong.
        """
        for number, run in [*self._short]:
            ordinary = replace(run.spec, nemeses=())
            search = replace(run.spec, nemeses=(COPY_SEARCH,))
            visits = (self.visits.get(scope_of(spec), Counter()) for spec in (ordinary, search))
            if any(counts[SURVIVED_SHORT] for counts in visits):
                assert run.otherwise is not None
                word = RunOutcome.of(run.otherwise).word
                self.results.settle(number, run.spec.seed, word)
                self._short.remove((number, run))
                self._words += Counter([word])
                self._words -= Counter([run.word])

    @property
    def short_runs(self) -> list[RunSummary]:
        """The runs that a power loss at a write with too few copies can settle."""
        return [run for _, run in self._short]

    def _without_accepted(self, run: RunSummary) -> RunSummary:
        """Returns the run without its accepted findings.

        It also loses its folder if it has only accepted findings that earlier runs have shown.
        """
        ids = {finding.id for finding in run.accepted}
        is_repeated = run.is_accepted and ids <= self._shown
        self._shown |= ids
        return replace(run.without_accepted(), packed=b"" if is_repeated else run.packed)

    def _keep_folder(self, run: RunSummary, number: int) -> Path | None:
        """Writes the folder of a failed run, unless enough are kept. May raise DiskFull."""
        has_failed = run.word != RunOutcome.PASSED.word
        if not (has_failed and run.packed) or self.results.kept(self.number, run) >= self.keep:
            return None
        return self._unpack(run, number)

    def _keep_worst_outages(self, run: RunSummary, number: int) -> None:
        """Keeps a stored run while it has the longest outage of a kind of fault.

        A simulated run needs no folder, because its seed repeats it.
        """
        figures = run.figures
        if not (self.keep and run.packed and figures and figures.outages) or figures.simulated:
            return
        worst = (row.run for row in self.results.outages(self.number) if row.run)
        unkept = {(stored.combination, stored.seed) for stored in worst if not stored.folder}
        if (number, run.spec.seed) in unkept:
            self.results.keep_for_outage(number, run.spec.seed, self._unpack(run, number))
        for folder in self.results.release_outdone(self.number):
            shutil.rmtree(folder, ignore_errors=True)
            with suppress(OSError):  # It may have other runs.
                folder.parent.rmdir()

    def _unpack(self, run: RunSummary, number: int) -> Path:
        """Writes the folder of a run, with the reports of the run and of its findings."""
        folder = self.results.place(number, run.spec)
        with reporting_full_disk(folder):
            unpack(run.packed, folder)
        # Reports contain the paths of their folders.
        subfolders = [finding.witness.folder for finding in run.findings]
        for name in dict.fromkeys(["", *subfolders]):
            record = load_run(folder / name)
            reports.write_if_possible(record)
            if FULL_DISK in record.missing:
                self.note_full_disk(str(folder))
        return folder

    def store_waiting(self) -> None:
        """Stores the runs that did not fit. Call it when other runs no longer occupy the disk."""
        self._waiting.sort(key=lambda waiting: waiting[0].exit_code is not ExitCode.VIOLATION)
        for run, number in self._waiting:
            folder = None
            with suppress(DiskFull):
                folder = self._keep_folder(run, number)
            self.results.add(number, run, folder)
        self._waiting.clear()

    def say(self, words: str, run: RunSummary) -> None:
        """Prints a line about a run, without its secrets."""
        self.progress.line(public(words, redactor_for(run.spec)))


def _first(lines: list[str], most: int = 6) -> list[str]:
    return [*lines[:most], f"  and {len(lines) - most} more"] if len(lines) > most else lines

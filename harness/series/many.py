"""The series of ``harness run``: with ``--test-count``, ``--swarm`` or ``--guided``.

Frequent faults make some runs inconclusive. Such runs affect the exit code only if they make up at
least half of all runs.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import takewhile
from pathlib import Path
from tempfile import TemporaryDirectory, gettempdir

from harness import reports
from harness.core.errors import DiskFull
from harness.core.plan import VM, RunSpec
from harness.core.results.extras import FULL_DISK
from harness.core.results.findings import Absent, Finding
from harness.core.run import RunRecord
from harness.core.util.processors import cores
from harness.core.verdict import ExitCode, worst_exit
from harness.debug.needed import find_needed
from harness.engine import PreparedRun
from harness.runs.execute import completed, going_on, run_once, run_quietly
from harness.runs.judge.descriptions import described
from harness.runs.judge.verdict import of_seeds, that_count_in_a_search
from harness.runs.plan.prepare import prepare
from harness.runs.triage.steps import store_findings, triage
from harness.series.driver import run_series
from harness.series.executors.side_by_side import on_real_nodes
from harness.series.executors.worker_pool import on_all_cores
from harness.series.job import Job, KeptJob
from harness.store import load_run
from harness.store.full_disk import full_disk_line, reporting_full_disk
from harness.store.latest import point_to_latest
from harness.suite_results.accepted import NOTHING, Accepted
from harness.suite_results.campaign import RunSummary

FAILED = (ExitCode.VIOLATION, ExitCode.INTERNAL)
"""The exit codes of runs that failed."""

KEPT = 10
"""The maximum number of failed simulated runs that are repeated to create their folders.

For other failed runs, only the command that repeats them is printed.
"""


@dataclass(slots=True)
class Many:
    """Makes runs and collects them. A violation ends them, unless ``keep_going`` is set.

    Attributes:
        guided: whether faults are so frequent that some runs are bound to be inconclusive.
        show: is called for each run that has ended.
        accepted: these findings neither end the series nor fail it.
        kept: the runs that have a folder.
        unrepeatable: seeds whose second run differed from the first: a bug in the harness.
        full_disk: the path that could not be written because the disk was full. Then no more runs
            begin, and those without a verdict do not count.
    """

    specs: Iterable[RunSpec]
    guided: bool
    show: Callable[[RunSummary], None]
    accepted: Accepted = NOTHING
    runs: list[RunSummary] = field(default_factory=list)
    kept: dict[RunSpec, RunRecord] = field(default_factory=dict)
    unrepeatable: list[int] = field(default_factory=list)
    interrupted: bool = False
    wall_s: float = 0.0
    full_disk: str = ""

    def _learn(self, run: RunSummary) -> bool:
        """Collects and shows a run. Returns whether its violation ends the series."""
        run = run.without_accepted()
        is_enough = run.exit_code is ExitCode.VIOLATION and not run.spec.keep_going
        if not is_enough:
            self.full_disk = self.full_disk or run.full_disk
        if run.is_lost:
            return False
        self.runs.append(replace(run, output=""))  # to save memory
        if run.folder:
            record = load_run(run.folder)
            self.kept[run.spec] = replace(record, results=described(record.results))
        self.show(run)
        return is_enough

    def run(self, first: PreparedRun, out: Path, jobs: int, say: Callable[[str], None]) -> None:
        """Makes the runs, which are like ``first``. Simulated ones leave no folder."""
        began = time.perf_counter()
        spec = first.plan.spec
        specs = takewhile(lambda _: not self.full_disk, self.specs)
        try:
            if first.simulated:
                temporary = Path(gettempdir())
                with (
                    reporting_full_disk(temporary),
                    TemporaryDirectory(prefix="harness-") as scratch,
                ):
                    job = Job(Path(scratch), accepted=self.accepted)
                    run_series(specs, self._learn, on_all_cores(job, jobs))
            else:
                job = KeptJob(out, yes=spec.yes, accepted=self.accepted)
                jobs = jobs or (cores() if first.plan.runtime == VM else 0)
                run_series(specs, self._learn, on_real_nodes([spec], job, jobs, say, ordered=True))
        finally:
            self.wall_s = time.perf_counter() - began
            if self.runs and self.runs[-1].folder:  # A later run may have begun, and was stopped.
                with suppress(OSError):
                    point_to_latest(out, self.runs[-1].folder)

    def repeat_failed(self, out: Path) -> None:
        """Repeats failed simulations for their folders. Only the first is shown on the console."""
        for failed in self.failed[:KEPT]:
            run = going_on(prepare(failed.spec), self.accepted)
            try:
                if self.kept:
                    record = store_findings(triage(run_quietly(run, out), self.accepted))
                    reports.write_if_possible(record)
                else:
                    record = run_once(run, out, find_needed, accepted=self.accepted)
            except DiskFull as error:
                self.full_disk = error.path
                return
            self.kept[failed.spec] = completed(record)
            if FULL_DISK in record.missing:
                # The console has shown this sentence only for the first run.
                if len(self.kept) > 1:
                    self.full_disk = str(record.folder)
                return
            if record.digest != failed.digest:
                self.unrepeatable.append(failed.spec.seed)

    def full_disk_line(self, out: Path) -> str:
        """Says which disk was full, and what to do."""
        if Path(self.full_disk).absolute().is_relative_to(out.absolute()):
            return full_disk_line(self.full_disk, out, "or pass another folder with --out")
        return full_disk_line(self.full_disk, Path(gettempdir()), "or set TMPDIR to another folder")

    @property
    def failed(self) -> list[RunSummary]:
        """Runs that found a violation, or a bug in the harness."""
        return [run for run in self.runs if run.exit_code in FAILED]

    @property
    def shown(self) -> list[Finding]:
        """The accepted findings that have shown, each once."""
        return [*{one.id: one for run in self.runs for one in run.accepted}.values()]

    @property
    def absent(self) -> list[Absent]:
        """The accepted findings that the runs could have shown. After a failure, there are none."""
        tested = [run.spec for run in self.runs if not run.exit_code]
        absent = [] if self.failed else self.accepted.absent(self.shown, tested)
        return [one for one in absent if one.is_sought]

    @property
    def deciding(self) -> Sequence[RunSummary]:
        """The runs that decide the exit code."""
        return that_count_in_a_search(self.runs) if self.guided else self.runs

    @property
    def exit_code(self) -> ExitCode:
        """The worst exit code of all runs."""
        again = bool(self.unrepeatable)
        code = of_seeds(self.deciding, unrepeatable=again, interrupted=self.interrupted)
        return worst_exit([code, ExitCode.ENVIRONMENT]) if self.full_disk else code

"""Writes what a CI job keeps of a suite: junit.xml, index.html, annotations and the summary."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Collection
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path
from threading import Lock

from harness.core.errors import DiskFull, HarnessError, UsageError
from harness.core.outputs import replace_report
from harness.core.results.seals import sealed
from harness.reports.exports import suite_files, suites
from harness.reports.exports.annotations import emit
from harness.reports.exports.brief import Brief
from harness.reports.model import JUNIT_FILE
from harness.reports.pages import index
from harness.store import list_run, list_runs, load_run
from harness.store.full_disk import reporting_full_disk
from harness.store.layout import PLAN
from harness.store.results import Results, is_written
from harness.store.suite_files import UNDER_WAY
from harness.suite_results.campaign import SuiteFailure

INDEX_FILE = "index.html"


def index_of(out: Path, brief: Brief | None = None) -> index.Index:
    """Collects the data for the overview of a folder of runs. By default, reads its last suite."""
    under_way = [list_run(path.parent) for path in out.glob(f"{UNDER_WAY}/*/*/*/{PLAN}")]
    runs = [run for run in under_way if run.word == "running"]
    runs += list_runs(out, index.NEWEST)
    if brief is not None:
        return index.Index(runs, brief)
    with suppress(UsageError), closing(Results(out)) as results:
        number = results.last()
        if number is not None:
            return index.Index(runs, Brief.stored(results.suite(number), out), is_written(out))
    return index.Index(runs)


def write_index(out: Path, brief: Brief | None = None) -> Path:
    """Writes the overview as a file that works offline."""
    path = out / INDEX_FILE
    replace_report(path, sealed(index.render(index_of(out, brief), out)))
    return path


@dataclass(slots=True)
class SuiteOutputs:
    """The outputs of one suite. They can be published again, and from any thread.

    Attributes:
        failing: the outcomes that are failures in junit.xml.
    """

    out: Path
    failing: Collection[str]
    say: Callable[[str], None]
    _lock: Lock = field(default_factory=Lock)
    _is_final: bool = False
    _emitted: set[str] | None = None
    """The failures that the job already shows."""

    def publish_stored(self, number: int) -> None:
        """Publishes the results so far, because a cancelled job is killed within seconds."""
        # The suite itself reports an error when it publishes its final results.
        with self._lock, suppress(HarnessError, OSError):
            if not self._is_final:
                with closing(Results(self.out)) as results:
                    self._publish(Brief.stored(results.suite(number), self.out))

    def publish(self, brief: Brief) -> str:
        """Publishes the final results. Returns the path of a file that did not fit on the disk."""
        with self._lock:
            self._is_final = True
            return self._publish(brief)

    def _publish(self, brief: Brief) -> str:
        unwritten = self._write_files(brief)
        self._emit(brief)
        return unwritten

    def _write_files(self, brief: Brief) -> str:
        """Writes junit.xml and the index. Returns the path of a file that did not fit, if any."""
        out = self.out
        junit = out / JUNIT_FILE
        writers: dict[Path, Callable[[], object]] = {
            junit: lambda: replace_report(junit, sealed(suite_files.to_junit(brief, self.failing))),
            out / INDEX_FILE: lambda: write_index(out, brief),
        }
        unwritten = ""
        for path, write in writers.items():
            try:
                with reporting_full_disk(path):
                    write()
            except UsageError as error:  # The user has written the file during the suite.
                self.say(f"{error} Then repeat the command with --resume.")
            except DiskFull as error:
                unwritten = error.path
                path.unlink(missing_ok=True)  # It would show the results of an earlier suite.
        return unwritten

    def _emit(self, brief: Brief) -> None:
        """Writes a CI job's annotations and summary. A later call adds only the new failures."""
        found = brief.suite
        is_first_call = self._emitted is None
        emitted = self._emitted or set()
        new = [failure for failure in found.failures if _name(failure) not in emitted]
        if new or is_first_call:
            kept = [load_run(self.out / one.first.folder) for one in new if one.first.folder]
            head = suite_files.to_markdown(brief)
            emit(kept, sys.stdout, os.environ, head, suites.notices(found))
            self._emitted = {*map(_name, found.failures)}


def _name(failure: SuiteFailure) -> str:
    """Stays the same when the failure gets further runs."""
    finding = failure.finding or failure.doubt
    return f"{failure.system} {finding.id if finding else failure.word}"

"""The process beside a Dask worker that makes a suite's runs on real nodes, with ``SideBySide``.

It removes its nodes and ends when the suite closes it, the worker ends, or the suite stays silent.
"""

from __future__ import annotations

import sys
import time
import traceback
from contextlib import suppress
from dataclasses import replace
from multiprocessing.connection import Connection
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.util.answers import reusing_answers
from harness.privacy.output import delivered
from harness.privacy.redaction import REMEMBERED
from harness.series.driver import POLL_S
from harness.series.executors.dask_cluster import PATIENCE_S
from harness.series.executors.dask_messages import Close, Greeting, Order, Report, Submit
from harness.series.executors.machine_lock import Reservation, for_real_nodes
from harness.series.executors.side_by_side import SideBySide
from harness.series.job import Job
from harness.series.starts import Start


class Host:
    """Carries out the orders of one suite."""

    def __init__(self, greeting: Greeting, folder: Path, reservation: Reservation) -> None:
        self._folder = folder
        self._reservation = reservation
        self._report = Report()
        job = self._local(greeting.job)
        self._executor = SideBySide(job, greeting.jobs, self._note_line, ordered=False)

    def _local(self, job: Job) -> Job:
        return replace(job, folder=self._folder, on_start=self._note_start)

    def _note_line(self, line: str) -> None:
        self._report.lines.append(line)

    def _note_start(self, start: Start) -> None:
        self._report.starts.append(start)

    def serve(self, suite: Connection) -> Report | None:
        """Answers orders, and removes all nodes. Returns the last report, if it is awaited."""
        order = None
        try:
            while (order := self._exchange(suite)) and not isinstance(order, Close):
                self._carry_out(order)
        except Exception as error:
            error.add_note(f"On a Dask worker:\n{traceback.format_exc()}")
            self._report.error = error
        finally:
            self._report.results += self._executor.close()
        return replace(self._report, secrets=REMEMBERED) if order or self._report.error else None

    def _exchange(self, suite: Connection) -> Order | None:
        """Sends the report, and returns the next order. None if the suite or the worker is lost."""
        is_allowed = self._reservation.allows_run(is_idle=not len(self._executor))
        has_room = is_allowed and self._executor.has_room()
        try:
            suite.send(replace(self._report, has_room=has_room, secrets=REMEMBERED))
            self._report = Report()
            return suite.recv() if suite.poll(PATIENCE_S) else None
        except (EOFError, OSError):
            return None

    def _carry_out(self, order: Order) -> None:
        if isinstance(order, Submit):
            self._executor.job = self._local(order.job)
            self._executor.submit(order.spec)
        elif len(self._executor):
            for result in self._executor.ended():
                self._report.results.append(result)
        else:
            time.sleep(POLL_S)


def serve_suite(suite: Connection, worker_folder: Path) -> None:
    """Carries out the orders of a suite until it ends, and sends the last report.

    The runs use the worker's own folder, because Dask always removes it, even after a crash.
    """
    greeting: Greeting = suite.recv()
    with (
        for_real_nodes(greeting.suite) as reservation,
        TemporaryDirectory(dir=worker_folder, ignore_cleanup_errors=True) as folder,
    ):
        report = Host(greeting, Path(folder), reservation).serve(suite)
    if report:
        with suppress(OSError):
            suite.send(report)


def main() -> None:
    """The arguments are the descriptor of the pipe to the worker, and the worker's folder."""
    with delivered(), reusing_answers():
        serve_suite(Connection(int(sys.argv[1])), Path(sys.argv[2]))

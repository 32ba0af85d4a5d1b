"""Makes the simulated runs of a suite on all workers of a Dask cluster.

Workers are faster with ``DASK_DISTRIBUTED__WORKER__PROFILE__ENABLED=False``.

If a worker is lost, other workers repeat its runs. If the scheduler is unreachable for over half a
minute, the suite ends with exit code 5.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, CancelledError, Future, wait
from dataclasses import replace
from pathlib import Path

from harness.core.errors import EnvironmentFailure
from harness.core.plan import VM, RunSpec
from harness.core.verdict import ExitCode
from harness.series.driver import POLL_S
from harness.series.executors.dask_cluster import (
    LOOK_S,
    NO_WORKER,
    PATIENCE_S,
    connected,
    workers_of,
)
from harness.series.executors.machine_lock import for_simulations
from harness.series.executors.worker_pool import AHEAD
from harness.series.job import SuiteJob
from harness.suite_results.campaign import RunSummary

TOGETHER, TOGETHER_S = 8, 2.0
"""The maximum number of simulated runs in one Dask task, and its time limit in seconds.

Dask needs some milliseconds for each task. A simulated run takes only a tenth of a second, so
several runs share a task.
"""


class DaskExecutor:
    """Returns each result as soon as possible. The runs of a lost worker or scheduler are repeated.

    Raises:
        EnvironmentFailure: there is no scheduler, or no worker for the remaining runs.
    """

    def __init__(self, address: str, job: SuiteJob) -> None:
        self._address = address
        self._job = job
        self._client = connected(address)
        self._waiting = deque[RunSpec]()
        self._sent: dict[Future[list[RunSummary]], Sequence[RunSpec]] = {}
        self._blamed: set[RunSpec] = set()
        self._threads = self._count_threads()
        self._looked = self._heard = time.monotonic()

    def __len__(self) -> int:
        return len(self._waiting) + sum(map(len, self._sent.values()))

    def _count_threads(self) -> int:
        return sum(worker["nthreads"] for worker in workers_of(self._client).values())

    def _room(self) -> int:
        """The number of further tasks. One is always sent, because a worker may join soon."""
        return max(1, self._threads * AHEAD) - len(self._sent)

    def has_room(self) -> bool:
        return len(self._waiting) < self._room() * TOGETHER

    def submit(self, spec: RunSpec) -> None:
        self._waiting.append(spec)

    def _send(self, *specs: RunSpec) -> None:
        pool = self._client.get_executor(pure=False)
        self._sent[pool.submit(on_worker, self._job, specs)] = specs

    def ended(self) -> Iterator[RunSummary]:
        """Sends the waiting runs in batches, and yields the results that arrive within a moment."""
        while self._waiting and self._room() > 0:
            size = 1 if self._waiting[0].runtime == VM else min(TOGETHER, len(self._waiting))
            batch = [self._waiting.popleft() for _ in range(size)]
            self._send(*batch)
        try:
            for future in wait(self._sent, POLL_S, FIRST_COMPLETED).done:
                self._heard = time.monotonic()
                yield from self._results(future)
            self._look_for_workers()
        except CancelledError:  # the scheduler was lost, and with it all of its tasks
            for lost in self._sent.values():
                self._waiting.extendleft(lost)
            self._sent.clear()
            self.close()
            self._client = connected(self._address)
            self._heard = time.monotonic()

    def _results(self, future: Future[list[RunSummary]]) -> list[RunSummary]:
        """Returns the results of a task, and sends each run that it has not made again."""
        from distributed import KilledWorker

        specs = self._sent[future]
        made: list[RunSummary] = []
        try:
            made = future.result()
        except KilledWorker as error:
            # Several workers died with these runs, perhaps because of one of them. Each run gets
            # one more try on its own.
            if self._blamed.issuperset(specs):
                code = ExitCode.ENVIRONMENT
                made = [RunSummary(specs[0], "environment", code, str(error), kind="environment")]
            self._blamed.update(specs)
        for spec in specs[len(made) :]:
            self._send(spec)
        del self._sent[future]
        return made

    def _look_for_workers(self) -> None:
        """Counts the workers' threads again. Raises EnvironmentFailure after long without any."""
        now = time.monotonic()
        if now - self._looked > LOOK_S:  # workers can join and leave
            self._threads = self._count_threads()
            self._looked = now
        if now - self._heard > PATIENCE_S and self._sent and not self._threads:
            raise EnvironmentFailure(NO_WORKER)

    def close(self) -> Sequence[RunSummary]:
        self._client.close()
        return ()


def on_worker(attempt: SuiteJob, specs: Sequence[RunSpec]) -> list[RunSummary]:
    """Makes runs on a worker until the time limit, but at least one. Returns their summaries.

    The runs use the worker's own folder, because Dask always removes it, even after a crash.
    """
    from distributed import get_worker

    job = replace(attempt, folder=Path(get_worker().local_directory))
    until = time.monotonic() + TOGETHER_S
    made = []
    with for_simulations():
        for spec in specs:
            run = job(spec)
            made.append(run)
            was_shrunk = bool(run.shape)
            job.known[run.symptom] += was_shrunk
            if time.monotonic() > until:
                break
    return made

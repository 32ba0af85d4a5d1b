"""Executors that make runs in this process, or simulations on all cores."""

from __future__ import annotations

import multiprocessing
import os
import signal
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import BrokenExecutor, Future, ProcessPoolExecutor, wait
from typing import TypeAlias

from harness.core.children import die_with_parent
from harness.core.errors import EnvironmentFailure
from harness.core.plan import RunSpec
from harness.core.processors import cores
from harness.privacy.output import delivered
from harness.privacy.redaction import REMEMBERED
from harness.runs.series.driver import POLL_S, Executor
from harness.suites.campaign import RunSummary

AnyJob: TypeAlias = Callable[[RunSpec], RunSummary]
"""A function that makes one run. It must be picklable, because another process calls it."""

Started: TypeAlias = Future[tuple[RunSummary, set[str]]]
"""A run in a worker. It gives its summary, and the secrets that the output must not show."""

AHEAD = 4
"""The number of runs that are submitted in advance for each process.

This way, a process can begin its next run immediately.
"""


def on_all_cores(job: AnyJob, jobs: int = 0) -> Executor:
    """The executor for runs that have their own time. ``jobs`` is 0 for a process on each core."""
    jobs = jobs or cores()
    return InProcess(job) if jobs == 1 else Pool(job, jobs)


class InProcess:
    """Makes one run after the other in this process."""

    def __init__(self, job: AnyJob) -> None:
        self._job, self._specs = job, list[RunSpec]()

    def __len__(self) -> int:
        return len(self._specs)

    def has_room(self) -> bool:
        return not self._specs

    def submit(self, spec: RunSpec) -> None:
        self._specs.append(spec)

    def ended(self) -> Sequence[RunSummary]:
        return [self._job(self._specs.pop())]

    def close(self) -> Sequence[RunSummary]:
        return ()


class Pool:
    """Makes runs that end with their process, and returns their results in order."""

    def __init__(self, job: AnyJob, jobs: int) -> None:
        self._job, self._jobs, self._workers = job, jobs, Workers(jobs, job)
        self._pending: deque[Started] = deque()

    def __len__(self) -> int:
        return len(self._pending)

    def has_room(self) -> bool:
        return len(self) <= self._jobs * AHEAD

    def submit(self, spec: RunSpec) -> None:
        self._pending.append(self._workers.start(self._job, spec))

    def ended(self) -> Iterator[RunSummary]:
        if wait([self._pending[0]], POLL_S).done:
            yield result_of(self._pending.popleft())

    def close(self) -> Sequence[RunSummary]:
        self._workers.kill()
        return ()


class Workers(ProcessPoolExecutor):
    """Processes that start when they are needed, with the module of ``job`` already imported."""

    def __init__(self, most: int, job: AnyJob) -> None:
        # forkserver forks from a process without threads, which is safe.
        context = multiprocessing.get_context("forkserver")
        context.set_forkserver_preload([job.__module__])
        self._others = multiprocessing.active_children()
        super().__init__(most, context, _in_a_worker, (dict(os.environ),))

    def start(self, job: AnyJob, spec: RunSpec) -> Started:
        return self.submit(_make, job, spec, {*REMEMBERED})

    def kill(self) -> None:
        """Kills the processes, and waits for their end."""
        workers = {*multiprocessing.active_children()} - {*self._others}
        self.shutdown(wait=False, cancel_futures=True)
        for worker in workers:
            worker.kill()
        for worker in workers:
            worker.join()


def result_of(future: Started) -> RunSummary:
    """The result of a run. Raises EnvironmentFailure if a worker has died."""
    try:
        summary, secrets = future.result()
    except BrokenExecutor:
        words = "The process of a run died. A client may have crashed, or the memory was full"
        raise EnvironmentFailure(words) from None
    REMEMBERED.update(secrets)
    return summary


def _make(job: AnyJob, spec: RunSpec, secrets: set[str]) -> tuple[RunSummary, set[str]]:
    """Makes a run in a worker, where the user's code can print too."""
    REMEMBERED.update(secrets)
    with delivered():
        return job(spec), REMEMBERED


def _in_a_worker(environment: dict[str, str]) -> None:
    """Prepares a worker process, which then ends when its parent ends.

    The worker ignores signals, because the parent handles them.
    """
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)  # Servers would inherit SIG_IGN.
    os.environ.clear()  # The server that forks workers may be older than the series.
    os.environ.update(environment)
    die_with_parent()

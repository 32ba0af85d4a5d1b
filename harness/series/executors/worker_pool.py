"""Executors that make runs in this process, or simulations on all cores."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, wait
from typing import TypeAlias

from harness.core.plan import RunSpec
from harness.core.util.processors import cores
from harness.runs.workers import Done, Workers, result_of
from harness.series.driver import POLL_S, Executor
from harness.suite_results.campaign import RunSummary

AnyJob: TypeAlias = Callable[[RunSpec], RunSummary]
"""A function that makes one run. It must be picklable, because another process calls it."""

Started: TypeAlias = Future[Done[RunSummary]]
"""A run in a worker."""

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

"""Makes many runs on all cores, and yields them in order."""

from __future__ import annotations

import multiprocessing
import os
import signal
import threading
from collections import deque
from collections.abc import Callable, Generator, Iterable
from concurrent.futures import Future, ProcessPoolExecutor
from typing import TypeAlias

from harness.core.plan import RunSpec
from harness.core.processors import cores
from harness.suites.campaign import RunSummary

AnyJob: TypeAlias = Callable[[RunSpec], RunSummary]
"""A function that makes one run. It must be picklable, because another process calls it."""

AHEAD = 4
"""The number of runs that are submitted in advance for each process.

This way, a process can begin its next run immediately.
"""


def campaign(
    specs: Iterable[RunSpec | None], attempt: AnyJob, jobs: int = 0
) -> Generator[RunSummary]:
    """Makes a run of each spec, and yields the summaries in the order of ``specs``.

    If the caller closes the generator, running jobs are killed. This is safe because jobs in other
    processes are simulations or emulated machines, which end with their process.

    Args:
        specs: None means that the next spec depends on a summary that was not yielded yet.
        jobs: the number of processes. 0 means one for each core. 1 means that this process makes
            the runs.

    Raises:
        KeyboardInterrupt: the user interrupted the series, or a run in this process.
    """
    jobs = jobs or cores()
    if jobs == 1:
        for tried in map(attempt, filter(None, specs)):
            if tried.interrupted:
                raise KeyboardInterrupt
            yield tried
        return
    # forkserver forks from a process without threads, which is safe.
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload([attempt.__module__])
    before = multiprocessing.active_children()
    pool = ProcessPoolExecutor(jobs, context, initializer=_in_a_worker)
    try:
        pending: deque[Future[RunSummary]] = deque()
        for spec in specs:
            if spec is not None:
                pending.append(pool.submit(attempt, spec))
            if spec is None or len(pending) > jobs * AHEAD:
                yield pending.popleft().result()
        while pending:
            yield pending.popleft().result()
    finally:
        workers = [it for it in multiprocessing.active_children() if it not in before]
        pool.shutdown(wait=False, cancel_futures=True)
        for worker in workers:
            worker.kill()
        for worker in workers:
            worker.join()


def _in_a_worker() -> None:
    """Prepares a worker process, which then ends when its parent ends.

    The worker ignores signals, because the parent handles them.
    """
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    threading.Thread(target=_end_with_parent, daemon=True).start()


def _end_with_parent() -> None:
    """Waits until the parent has ended, even if it was killed, and then ends the worker.

    Without this, the worker would wait forever for data from a pipe. The pipe never closes, because
    the worker itself also has the writing end open.
    """
    parent = multiprocessing.parent_process()
    assert parent is not None
    parent.join()
    os.kill(os.getpid(), signal.SIGKILL)

"""Worker processes that end with the harness, and share its secrets and its known answers."""

from __future__ import annotations

import multiprocessing
import os
import signal
import tempfile
from collections.abc import Callable
from concurrent.futures import BrokenExecutor, Future, ProcessPoolExecutor
from multiprocessing.util import get_temp_dir
from typing import TypeAlias, TypeVar

from harness.core.errors import EnvironmentFailure
from harness.core.util.answers import Answers, known_answers, reusing_answers
from harness.core.util.children import die_with_parent
from harness.privacy.output import delivered
from harness.privacy.redaction import REMEMBERED

Order = TypeVar("Order")
Result = TypeVar("Result")
Done: TypeAlias = tuple[Result, set[str], Answers]
"""The result of a job, with the secrets and the answers that its worker knows."""

LONGEST_TMPDIR = 71
"""The path of a socket may have 103 bytes on macOS, and multiprocessing adds 32 to TMPDIR."""


class Workers(ProcessPoolExecutor):
    """Processes that start when they are needed, with the module of ``job`` already imported."""

    def __init__(self, most: int, job: Callable[..., object], *, apart: bool = False) -> None:
        """With ``apart``, each has its own session, as each server has.

        Linux may divide the processors among sessions (autogroup in sched(7)). All workers of one
        session would then get only as much time as a single server.
        """
        _make_room_for_socket()
        # forkserver forks from a process without threads, which is safe.
        context = multiprocessing.get_context("forkserver")
        context.set_forkserver_preload([job.__module__, "harness.runs.before_forks"])
        self.started = 0
        """The number of jobs so far."""
        super().__init__(most, context, _in_a_worker, (dict(os.environ), apart))

    def start(self, job: Callable[[Order], Result], order: Order) -> Future[Done[Result]]:
        self.started += 1
        return self.submit(_make, job, order, {*REMEMBERED}, {**known_answers()})

    def kill(self) -> None:
        """Kills the processes, and waits for their end."""
        workers = [*(self._processes or {}).values()]
        self.shutdown(wait=False, cancel_futures=True)
        for worker in workers:
            worker.kill()
        for worker in workers:
            worker.join()


def result_of(future: Future[Done[Result]]) -> Result:
    """The result of a run. Raises EnvironmentFailure if a worker has died."""
    try:
        result, secrets, answers = future.result()
    except BrokenExecutor:
        words = "The process of a run died. A client may have crashed, or the memory was full"
        raise EnvironmentFailure(words) from None
    REMEMBERED.update(secrets)
    known_answers().update(answers)
    return result


def _make_room_for_socket() -> None:
    """Lets multiprocessing use /tmp if TMPDIR is too long. It keeps the first folder it makes."""
    usual = tempfile.gettempdir()
    if len(os.fsencode(usual)) > LONGEST_TMPDIR:
        tempfile.tempdir = "/tmp"
        try:
            get_temp_dir()
        finally:
            tempfile.tempdir = usual


def _make(
    job: Callable[[Order], Result], order: Order, secrets: set[str], answers: Answers
) -> Done[Result]:
    """Makes a run in a worker, where the user's code can print too."""
    REMEMBERED.update(secrets)
    with delivered(), reusing_answers():
        known_answers().update(answers)
        return job(order), REMEMBERED, known_answers()


def _in_a_worker(environment: dict[str, str], apart: bool) -> None:
    """Prepares a worker process, which then ends when its parent ends.

    The worker ignores signals, because the parent handles them.
    """
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)  # Servers would inherit SIG_IGN.
    os.environ.clear()  # The server that forks workers may be older than the series.
    os.environ.update(environment)
    if apart:
        os.setsid()
    die_with_parent()

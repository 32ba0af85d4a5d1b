"""Processes that are copies of this one, and a folder that can be put back to an earlier state."""

from __future__ import annotations

import os
import shutil
import signal
import sys
import traceback
import warnings
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack, suppress
from multiprocessing.connection import Connection, Pipe, wait
from pathlib import Path
from typing import Any, NoReturn, TypeAlias

from harness.core.errors import EnvironmentFailure
from harness.core.util.children import Lifeline
from harness.core.util.signals import delayed

Work: TypeAlias = Callable[[Callable[[Any], None]], None]
"""A function that runs in a worker. Its argument sends a result to the parent."""

ENDING = (signal.SIGINT, signal.SIGTERM)


class WorkerError(Exception):
    """The work raised an exception. The message has its traceback."""


def fork() -> int:
    """Like :func:`os.fork`, without the warning about threads.

    The only other thread draws the progress bar, and no copy uses the terminal.
    """
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        return os.fork()


def in_workers(works: Sequence[Work], count: int, check: Callable[[], None]) -> Generator[Any]:
    """Runs each work in its own process, and yields ``count`` results as they come.

    ``check`` is called several times a second and may raise an exception. When the generator ends
    or is closed, all workers and their children are gone.

    Raises:
        EnvironmentFailure: a worker was killed.
        WorkerError: a work raised an exception.
    """
    workers: dict[Connection, int] = {}
    lifelines = ExitStack()
    try:
        for work in works:
            # Ctrl-C must not come between the start of a worker and its entry in `workers`.
            with delayed(*ENDING):
                reader, writer = Pipe(duplex=False)
                pid = fork()
                if pid == 0:
                    _work(work, writer, [reader, *workers])
                workers[reader] = pid
                writer.close()
                with suppress(OSError):  # The worker does the same, and may have been quicker.
                    os.setpgid(pid, pid)
                lifelines.callback(Lifeline(pid).release)
        busy = [*workers]
        while count:
            if not busy:
                raise EnvironmentFailure("A worker process was killed. Is there enough memory?")
            check()
            ready = wait(busy, timeout=0.1)
            for reader in [pipe for pipe in busy if pipe in ready]:
                try:
                    content = reader.recv()
                except EOFError:
                    busy.remove(reader)
                    continue
                if isinstance(content, WorkerError):
                    raise content
                count -= 1
                yield content
    finally:
        with lifelines:
            _end(workers)


def _work(work: Work, writer: Connection, others: Sequence[Connection]) -> NoReturn:
    """Does the work in a new process group, sends any exception to the parent, and exits.

    ``others`` are the inherited ends of pipes that only the parent reads.
    """
    try:
        os.setpgid(0, 0)
        for reader in others:
            reader.close()
        for number in ENDING:
            signal.signal(number, signal.SIG_IGN)
        sys.stdout = sys.stderr = Path(os.devnull).open("w", encoding="utf-8")  # noqa: SIM115
        work(writer.send)
    except Exception:
        writer.send(WorkerError(traceback.format_exc()))
    finally:
        os._exit(0)


def _end(workers: dict[Connection, int]) -> None:
    """Kills the process group of each worker, and waits until all its processes are gone."""
    with delayed(*ENDING):
        for pid in workers.values():
            with suppress(OSError):
                os.killpg(pid, signal.SIGKILL)
        for reader, pid in workers.items():
            # The pipe closes when the worker's child is gone too, and can write no more files.
            while os.read(reader.fileno(), 1 << 16):
                pass
            reader.close()
            os.waitpid(pid, 0)


class SavedFolder:
    """The files of a folder, and this process's positions in those that it has open.

    A child shares these positions with its parent, so it moves them when it writes.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._paths = set(folder.rglob("*"))
        self._files = {path: path.read_bytes() for path in self._paths if path.is_file()}
        inodes = {(file.st_dev, file.st_ino) for file in map(Path.stat, self._files)}
        self._positions: dict[int, int] = {}
        """The position of each descriptor that is open on one of these files."""
        descriptors = [int(entry.name) for entry in Path("/dev/fd").iterdir()]
        for number in descriptors:
            with suppress(OSError):  # One of the numbers was that of the listing itself.
                status = os.fstat(number)
                if (status.st_dev, status.st_ino) in inodes:
                    self._positions[number] = os.lseek(number, 0, os.SEEK_CUR)

    def restore(self) -> None:
        """Undoes all changes. Files are rewritten in place, because they may be open."""
        for path in sorted(set(self._folder.rglob("*")) - self._paths, reverse=True):
            if path.is_dir():
                shutil.rmtree(path)
            else:
                path.unlink()
        for path, content in self._files.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            # Not truncated to zero, because some file systems then write the file to disk at once.
            with path.open("r+b" if path.exists() else "wb") as file:
                file.write(content)
                file.truncate()
        for number, position in self._positions.items():
            os.lseek(number, position, os.SEEK_SET)

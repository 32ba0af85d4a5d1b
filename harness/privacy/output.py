"""Makes sure that standard output and standard error never fail or block a command.

The program that reads a pipe may end, a terminal may close or stop reading, a disk may be full, and
an encoding may lack a character. The run continues in each case, and its exit code is still the
verdict.

They also hide the known secrets, because drivers and the user's code print too.
"""

from __future__ import annotations

import io
import os
import select
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from queue import SimpleQueue
from threading import Thread
from typing import Any, TextIO, TypeAlias

from harness.privacy.redaction import REMEMBERED, Redactor

Pending: TypeAlias = SimpleQueue[tuple[int, bytes] | None]
"""A queue of pairs: a file descriptor, and data to write to it. None stops the writing thread."""


class _Descriptor(io.FileIO):
    """A file that never blocks. Data goes into a queue, from which a thread writes it."""

    def __init__(self, number: int, pending: Pending) -> None:
        super().__init__(number, "w", closefd=False)
        self._pending = pending

    def write(self, data: Any) -> int:
        """Queues the data. Never blocks, never fails."""
        content = bytes(data)
        self._pending.put((self.fileno(), content))
        return len(content)


class _Stream(io.TextIOWrapper):
    def write(self, text: str) -> int:
        """Writes the text without known secrets. Numbers stay, so that JSON stays valid."""
        secrets = (secret for secret in [*REMEMBERED] if not secret.isdigit())
        super().write(Redactor(secrets).without_known(text))
        return len(text)


@contextmanager
def delivered() -> Iterator[None]:
    """Inside this context, writing to standard output or standard error never fails or blocks.

    When the context ends, it waits until everything is written, or until the user interrupts it. If
    ``sys.stdout`` or ``sys.stderr`` was replaced, for example by a test, it is not changed.
    """
    _open_closed()
    pending: Pending = SimpleQueue()
    writer = Thread(target=_write_all, args=(pending,), daemon=True)
    writer.start()
    before = sys.stdout, sys.stderr
    if sys.stdout is sys.__stdout__:
        sys.stdout = _stream(1, sys.stdout, pending)
    if sys.stderr is sys.__stderr__:
        sys.stderr = _stream(2, sys.stderr, pending)
    try:
        yield
    finally:
        with suppress(KeyboardInterrupt):
            sys.stdout.flush()
            sys.stderr.flush()
            pending.put(None)
            writer.join()
        sys.stdout, sys.stderr = before


def _open_closed() -> None:
    """Replaces a closed standard descriptor (``>&-``) with /dev/null.

    Otherwise the next file that is opened would get the number of this descriptor, and everything
    that is printed would go into that file.
    """
    for number in range(3):
        try:
            os.fstat(number)
        except OSError:
            os.set_inheritable(os.open(os.devnull, os.O_RDWR), True)
    if sys.stdin is None:
        sys.stdin = open(0, closefd=False)  # noqa: SIM115


def _stream(number: int, like: TextIO | None, pending: Pending) -> TextIO:
    return _Stream(
        io.BufferedWriter(_Descriptor(number, pending)),
        encoding="utf-8" if like is None else like.encoding,
        errors="replace",
        line_buffering=True,
    )


def _write_all(pending: Pending) -> None:
    """Writes the data in the queue until None comes.

    Data that cannot be written is dropped. One line at the end reports this.
    """
    # The main thread handles signals: it must be able to end its waits, or to delay them.
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    lost: OSError | None = None
    for number, content in iter(pending.get, None):
        try:
            _write(number, content)
        except BrokenPipeError:
            pass  # the reader has ended
        except OSError as error:
            lost = error
    if lost is not None:
        with suppress(OSError):
            _write(2, f"harness: Some output could not be written: {lost.strerror}\n".encode())


def _write(number: int, content: bytes) -> None:
    while content:
        try:
            content = content[os.write(number, content) :]
        except BlockingIOError:  # another process made the shared descriptor non-blocking
            select.select([], [number], [])

"""Shares a machine among the Dask workers on it, and among their suites.

Simulated runs can use it together. The runs on real nodes of one suite have it to themselves. A
process that waits for the file ``machine`` holds the file ``turn``, so later ones cannot overtake.
"""

from __future__ import annotations

import fcntl
import os
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO

TURN_S = 30.0
"""How long a suite adds runs on real nodes, before it lets waiting suites have the machine."""


def _open(name: str) -> TextIO:
    folder = Path(tempfile.gettempdir()) / f"quorum-harness-{os.getuid()}"
    folder.mkdir(exist_ok=True)
    return (folder / name).open("w")


@contextmanager
def for_simulations() -> Iterator[None]:
    """Waits until this machine has no runs on real nodes. None begins inside this context."""
    with _open("turn") as turn, _open("machine") as machine:
        fcntl.flock(turn, fcntl.LOCK_EX)
        fcntl.flock(machine, fcntl.LOCK_SH)
        fcntl.flock(turn, fcntl.LOCK_UN)
        yield


@contextmanager
def for_real_nodes(suite: int) -> Iterator[Reservation]:
    """A reservation for the suite with this random number. It ends with the context."""
    with _open("suites") as suites, _open("turn") as turn, _open("machine") as machine:
        yield Reservation(suite, suites, turn, machine)


@dataclass
class Reservation:
    """Takes turns with other suites, and never blocks."""

    _suite: int
    _suites: TextIO
    _turn: TextIO
    _machine: TextIO
    _taken_s: float | None = None

    def allows_run(self, *, is_idle: bool) -> bool:
        """Whether a further run may begin. If its turn is over, an idle suite frees the machine."""
        if self._taken_s is None:
            return self._take()
        if time.monotonic() - self._taken_s < TURN_S or not self._is_wanted():
            return True
        if is_idle:
            fcntl.flock(self._machine, fcntl.LOCK_UN)
            self._taken_s = None
        return False

    def _take(self) -> bool:
        """Tries to lock the machine for this suite, and returns whether it has succeeded."""
        # One worker fills the machine. The suite's other workers on it wait for this byte, and not
        # for the turn, because each change of turn empties the machine.
        is_taken = (
            _try_lock(fcntl.lockf, self._suites, 1, self._suite)
            and _try_lock(fcntl.flock, self._turn)
            and _try_lock(fcntl.flock, self._machine)
        )
        if is_taken:
            fcntl.flock(self._turn, fcntl.LOCK_UN)
            self._taken_s = time.monotonic()
        return is_taken

    def _is_wanted(self) -> bool:
        is_free = _try_lock(fcntl.flock, self._turn)
        fcntl.flock(self._turn, fcntl.LOCK_UN)
        return not is_free


def _try_lock(lock: Callable[..., object], file: TextIO, *part: int) -> bool:
    try:
        lock(file, fcntl.LOCK_EX | fcntl.LOCK_NB, *part)
    except (BlockingIOError, PermissionError):  # POSIX allows both for a part of a file.
        return False
    return True

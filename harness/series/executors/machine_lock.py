"""Shares a machine among the Dask workers on it."""

from __future__ import annotations

import fcntl
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def machine(*, alone: bool) -> Iterator[None]:
    """Waits until this machine is free for a run, and reserves it inside this context.

    With ``alone``, there is no other run on the machine at the same time. Runs on real nodes need
    this. Simulated runs of several workers can share the machine.
    """
    folder = Path(tempfile.gettempdir()) / f"quorum-harness-{os.getuid()}"
    folder.mkdir(exist_ok=True)
    with (folder / "turn").open("w") as turn, (folder / "machine").open("w") as machine:
        # A process that waits for the machine holds the turn, so that later ones cannot overtake.
        fcntl.flock(turn, fcntl.LOCK_EX)
        fcntl.flock(machine, fcntl.LOCK_EX if alone else fcntl.LOCK_SH)
        fcntl.flock(turn, fcntl.LOCK_UN)
        yield

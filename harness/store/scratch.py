"""Temporary folders for trials.

They are not in TMPDIR, because Docker must mount the homes of the nodes. An engine in a virtual
machine or outside the harness's container often sees only the user's project.
"""

from __future__ import annotations

import fcntl
import os
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.store.full_disk import reporting_full_disk

PREFIX = ".harness-trials-"
"""Hidden folders are neither listed as runs nor shared."""


@contextmanager
def scratch_in(folder: Path | None) -> Iterator[Path]:
    """A new hidden folder in ``folder``. It is in TMPDIR if that is None or cannot be written.

    It is removed after the block. If the harness is killed, the next call for ``folder`` does this.

    Raises:
        DiskFull: there is no space for it.
    """
    with ExitStack() as stack:
        scratch = None
        if folder:
            with suppress(OSError), reporting_full_disk(folder):
                for parent in reversed((folder, *folder.parents)):
                    if not parent.exists():
                        parent.mkdir(exist_ok=True)
                        stack.callback(_remove_if_empty, parent.resolve())
                stack.enter_context(_in_use(folder))
                scratch = TemporaryDirectory(prefix=PREFIX, dir=folder.resolve())
        yield Path(stack.enter_context(scratch or TemporaryDirectory(prefix="harness-")))


def _remove_if_empty(folder: Path) -> None:
    with suppress(OSError):
        folder.rmdir()


@contextmanager
def _in_use(folder: Path) -> Iterator[None]:
    """Holds a shared lock on ``folder``, and first removes leftover trials if it is unused.

    Every process with trials holds this lock. So if this process gets an exclusive lock, all
    folders of trials are leftovers.
    """
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        with suppress(OSError):  # The folder is in use, or its file system has no locks.
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            for leftover in folder.glob(f"{PREFIX}*"):
                shutil.rmtree(leftover, ignore_errors=True)
        with suppress(OSError):
            fcntl.flock(descriptor, fcntl.LOCK_SH)
        yield
    finally:
        os.close(descriptor)

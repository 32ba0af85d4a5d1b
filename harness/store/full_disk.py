"""Reports a full disk as a failure of the environment."""

from __future__ import annotations

import errno
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.core.errors import EnvironmentFailure


@contextmanager
def reporting_full_disk(folder: Path) -> Iterator[None]:
    """Names the folder, because the error of a write to an open file has no path."""
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT):
            raise
        raise EnvironmentFailure(
            f"Cannot write to {error.filename or folder}: {error.strerror}. Free some space, or "
            "pass another folder with --out."
        ) from error

"""Finds out whether the folder of a run still has all that its verdict follows from."""

from __future__ import annotations

from pathlib import Path

from harness.analysis.detectors import REPORTS_FILE
from harness.core.capabilities.marks import MARKS_FILE
from harness.core.cluster.machine_clocks import READINGS, REMOTE_TRACE
from harness.core.cluster.set_up_signs import SIGNS
from harness.core.errors import FormatError
from harness.core.results.crash_findings import CRASH_FILE
from harness.store.layout import (
    EVENTS,
    FAULTS,
    HISTORY,
    LOG,
    NODES,
    PLAN,
    REHEARSAL,
    SAMPLES,
    TRACE,
    Meta,
)

OF_RUN = PLAN, HISTORY, FAULTS, SAMPLES, EVENTS, REHEARSAL, MARKS_FILE, CRASH_FILE
OF_NODES = LOG, TRACE, REMOTE_TRACE, READINGS, REPORTS_FILE


def sizes_in(folder: Path) -> dict[str, int]:
    """The size of each file that the checks read."""
    patterns = (*OF_RUN, f"{NODES}/{SIGNS}", *(f"{NODES}/*/{name}" for name in OF_NODES))
    paths = (path for pattern in patterns for path in sorted(folder.glob(pattern)))
    return {str(path.relative_to(folder)): path.stat().st_size for path in paths if path.is_file()}


def require_sizes(folder: Path, meta: Meta) -> None:
    """Raises FormatError if a file is missing, or shorter than at the end of the run."""
    for name, size in (meta.sizes or {}).items():
        if not (folder / name).is_file():
            if size:  # Some archives leave out empty files.
                raise damaged(folder, f"{name} is missing")
        elif (found := (folder / name).stat().st_size) < size:
            raise damaged(folder, f"{name} has {found:,} of its {size:,} bytes")


def damaged(folder: Path, how: str) -> FormatError:
    """The error for a folder with missing parts."""
    return FormatError(f"{folder}: This run is damaged, because {how}. Get a complete copy.")

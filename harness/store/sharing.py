"""Decides which files in a folder of runs may be uploaded or served."""

from __future__ import annotations

from pathlib import Path

from harness.core.util.files import is_private
from harness.store.layout import VERDICT
from harness.store.load import is_run_folder


def is_shared(path: Path, out: Path) -> bool:
    """Whether a file below ``out`` may be uploaded or served.

    A private file may not. Nor may a file of a run that has not ended, because it was not searched
    for secrets. Hidden folders have trials, and runs that are under way or half written.
    """
    if any(name.startswith(".") for name in path.relative_to(out).parts):
        return False
    folders = (folder for folder in path.parents if folder.is_relative_to(out))
    runs = filter(is_run_folder, folders)
    have_ended = all((run / "report.html").exists() or (run / VERDICT).exists() for run in runs)
    return have_ended and not is_private(path)

"""Writes and reads the folders of runs. Also exports the readers and the writer of histories."""

from importlib import import_module
from typing import TYPE_CHECKING

from harness.histories.jsonl import Header, HistoryWriter
from harness.histories.reading import Recorded
from harness.store.digest import digest
from harness.store.load import (
    is_run_folder,
    list_run,
    list_runs,
    load_evidence,
    load_meta,
    load_run,
)
from harness.store.run import RunFolder

if TYPE_CHECKING:
    from harness.histories.formats import FORMATS, read_history

__all__ = [
    "FORMATS",
    "Header",
    "HistoryWriter",
    "Recorded",
    "RunFolder",
    "digest",
    "is_run_folder",
    "list_run",
    "list_runs",
    "load_evidence",
    "load_meta",
    "load_run",
    "read_history",
]


def __getattr__(name: str) -> object:
    """Imports the readers of other formats when they are first used, because runs need none."""
    if name in ("FORMATS", "read_history"):
        return getattr(import_module("harness.histories.formats"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

"""Writes and reads the folders of runs. Also exports the readers and the writer of histories."""

from harness.histories.formats import FORMATS, read_history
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

"""What reports show of a search of crash states: the file operations."""

from __future__ import annotations

from harness.core.run import RunRecord
from harness.reports.words import clean, columns

MARKS = {"lost": "✕", "partly kept": "✕", "failed": "✕", "crash": "▲", "acknowledged": "✓"}
LONGEST_PATH = 30


def lines(record: RunRecord) -> list[str]:
    """A table for each crash or disk error, with the oldest operation first."""
    if record.crash is None:
        return []
    found = []
    for incident in record.crash.incidents:
        rows = [
            (f"{MARKS.get(line.fate, ' ')} {line.fate}", tail(line.path), clean(line.words))
            for line in incident.lines
        ]
        found += ["", *columns(rows)]
    return found


def tail(path: str) -> str:
    """The end of a long path."""
    return clean(path if len(path) <= LONGEST_PATH else f"…{path[1 - LONGEST_PATH :]}")

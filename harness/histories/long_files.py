"""Decides whether the fast reader gets a file. NumPy is imported only when it is needed."""

from __future__ import annotations

from dataclasses import replace
from typing import BinaryIO

from harness.core.errors import FormatError
from harness.core.history import columns
from harness.histories.field_names import is_unimportant
from harness.histories.jsonl import Header
from harness.histories.jsonl_reader import read_jsonl
from harness.histories.reading import Recorded

LONG_BYTES = 1 << 16
"""The general reader is faster for a file with fewer bytes."""


def is_long(file: BinaryIO) -> bool:
    """Whether the rest of a file is worth the fast reader."""
    start = file.tell()
    size = len(file.read(LONG_BYTES))
    file.seek(start)
    return size == LONG_BYTES


def with_columns(recorded: Recorded) -> Recorded:
    """Gives a short history from the general reader its columns, as the fast reader does."""
    from harness.columns.rows import as_columns

    operations = recorded.history.operations
    if len(operations) > columns.SHORT:
        return recorded
    try:
        kept = columns.keeping(as_columns([*operations]), type(operations))
    except OverflowError:
        return recorded
    return replace(recorded, history=replace(recorded.history, operations=kept))


def read_own(file: BinaryIO, path: str) -> Recorded | None:
    """Reads the project's own format fast, from the current position of a file.

    None if the file is short or unusual.
    """
    if not is_long(file):
        return None
    from harness.histories.fast.reader import read_plain
    from harness.histories.fast.syntaxes import OWN

    first = file.readline()
    try:
        header = read_jsonl(first, path).header
    except FormatError:
        return None
    if header.version != Header().version:
        return None
    found = read_plain(file, OWN, lambda sample: read_jsonl(first + sample, path))
    if found is None:
        return None
    ignored = (name for assumption in found.recorded.assumptions for name in assumption.fields)
    return found.recorded if all(map(is_unimportant, ignored)) else None

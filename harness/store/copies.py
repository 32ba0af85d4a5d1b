"""Stores the marks that the disks have seen, and reads the copies of a stored run's writes."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

import msgspec

from harness.analysis.copies import copies_on_disks
from harness.core.capabilities.marks import MARKS_FILE, SeenMarks
from harness.core.copies import DISKS, Copies
from harness.core.errors import FormatError
from harness.core.run import RunRecord
from harness.core.util.files import replace_file
from harness.store.codec import parse
from harness.traces.copies import copies_in_traces


def save_marks(folder: Path, seen: SeenMarks) -> None:
    """Writes marks.json if there is space."""
    with suppress(OSError):
        replace_file(folder / MARKS_FILE, msgspec.json.encode(seen) + b"\n")


def load_marks(folder: Path) -> SeenMarks:
    """Reads marks.json.

    Raises:
        FormatError: the file is missing, damaged, or of a newer version.
    """
    path = folder / MARKS_FILE
    try:
        return parse(path.read_bytes(), SeenMarks, str(path), format=MARKS_FILE)
    except OSError as error:
        raise FormatError(f"{path}: {error.strerror}") from error


@dataclass
class StoredCopies:
    """Reads the copies at its first call, because most runs of a series never need them."""

    record: RunRecord

    def __call__(self) -> Copies | None:
        return self._copies

    @cached_property
    def _copies(self) -> Copies | None:
        """The copies that the disks have seen, or those in the traces if the run has no marks."""
        record = self.record
        if not (record.plan and (record.folder / MARKS_FILE).exists()):
            return copies_in_traces(record)
        try:
            seen = load_marks(record.folder)
        except FormatError:
            return Copies(DISKS, (), {}, unseen=f"{MARKS_FILE} is damaged, or of a newer version")
        operations = record.history.operations
        services = record.plan.spec.services
        return copies_on_disks(seen, operations, record.origin_ns, record.faults, services)

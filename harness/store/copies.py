"""Reads the copies of a stored run's writes."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

from harness.core.copies import Copies
from harness.core.run import RunRecord
from harness.traces.copies import copies_in_traces


@dataclass
class StoredCopies:
    """Reads the copies at its first call, because most runs of a series never need them."""

    record: RunRecord

    def __call__(self) -> Copies | None:
        return self._copies

    @cached_property
    def _copies(self) -> Copies | None:
        return copies_in_traces(self.record)

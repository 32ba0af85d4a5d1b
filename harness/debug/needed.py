"""Loads the search for needed faults only after a violation, because it loads slowly."""

from __future__ import annotations

from harness.core.run import RunRecord


def find_needed(record: RunRecord) -> RunRecord:
    """The record with the faults that its violation needs."""
    from harness.debug.shrink.needed_faults import with_needed_faults

    return with_needed_faults(record)

"""What the command line adds to a run with a violation."""

from __future__ import annotations

from harness.core.run import RunRecord
from harness.core.verdict import ExitCode


def explained(record: RunRecord) -> RunRecord:
    """Adds to the record of a run the faults that were needed to cause its violation.

    The record of a run without a violation is returned unchanged.
    """
    if record.ending.exit_code is not ExitCode.VIOLATION:
        return record
    from harness.runs.shrink.needed_faults import (
        with_needed_faults,  # most runs start sooner without it
    )

    return record.extras.attempt(
        "list of needed faults", lambda: with_needed_faults(record), record
    )

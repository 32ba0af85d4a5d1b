"""What the steps of a triage get besides the record."""

from __future__ import annotations

from dataclasses import dataclass

from harness.core.run import RunRecord
from harness.suite_results.accepted import Accepted


@dataclass(frozen=True, slots=True)
class Context:
    """See :func:`harness.runs.triage.steps.triage` for the fields."""

    accepted: Accepted
    original: RunRecord | None

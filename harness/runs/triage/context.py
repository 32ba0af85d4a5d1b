"""What the steps of a triage get besides the record."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from harness.core.run import RunRecord
from harness.suite_results.accepted import Accepted

if TYPE_CHECKING:
    from threading import Event

    from harness.engine import PreparedRun


@dataclass(frozen=True, slots=True)
class Context:
    """See :func:`harness.runs.triage.steps.triage` for the fields."""

    accepted: Accepted
    run: PreparedRun | None
    stop: Event | None
    find_needed: Callable[[RunRecord], RunRecord] | None
    original: RunRecord | None

"""What a suite and a host on a Dask worker tell each other. Each order gets one report."""

from __future__ import annotations

from dataclasses import dataclass, field

from harness.core.plan import RunSpec
from harness.series.job import Job
from harness.series.starts import Start
from harness.suite_results.campaign import RunSummary


@dataclass(frozen=True, slots=True)
class Greeting:
    """The first order. ``suite`` is a random number, and ``jobs`` is that of ``SideBySide``."""

    suite: int
    job: Job
    jobs: int


@dataclass(frozen=True, slots=True)
class Submit:
    """Adds a run. ``job`` has all that the suite has learnt so far."""

    spec: RunSpec
    job: Job


class Wait:
    """Waits a moment for results."""


class Close:
    """Stops all runs, and ends the host."""


Order = Greeting | Submit | Wait | Close


@dataclass(slots=True)
class Report:
    """What has happened since the last report.

    Attributes:
        has_room: whether the next order may be a :class:`Submit`.
        lines: messages for the user.
        error: the exception that has ended the host.
    """

    has_room: bool = False
    results: list[RunSummary] = field(default_factory=list)
    starts: list[Start] = field(default_factory=list)
    lines: list[str] = field(default_factory=list)
    secrets: set[str] = field(default_factory=set)
    error: Exception | None = None

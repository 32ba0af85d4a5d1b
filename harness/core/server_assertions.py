"""The assertions that servers make with the open-source SDKs of Antithesis.

Some servers also assert that their disk works. So a failure is only mentioned if the harness has
made the disk of that node fail within the last 5 s, or has damaged it.

In ``crash:every``, the counts of ``sometimes`` cover only the servers on the first core.

The SDK's file is outside the data folder, so disk faults do not reach it. It is read during the run
and before each restart, and the part that was read is freed if the file system supports holes. The
limits are 64 MiB of unread output, 8 MiB for one report, 1 MiB after the run, and 20 different
failed assertions in a verdict.

Reports may be missing, and the run is inconclusive, in these cases:

- A line is unreadable, or exceeds a limit.
- The SDK logs that it cannot use the file. That for C++ must run as the harness's user.
- The SDK for C++ up to 0.4.5 is killed before it flushes its buffer.
- Several processes of a node write over each other, as with Go up to 0.7.0, Python before 0.3.0,
  and older SDKs for Rust.

The verdict has only a remark if a new process empties the file, if a kill cuts a report, or if an
assertion fails during a disk fault.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import cast

from harness.core.values import thaw
from harness.core.verdict import CheckResult

VARIABLE = "ANTITHESIS_SDK_LOCAL_OUTPUT"
"""The environment variable with the file to which an SDK writes."""
ASSERTIONS_FILE = "assertions.jsonl"
"""This file in the home of a node."""
ASSERTIONS = "assertions"
"""The name of the check."""
SATISFIED = "satisfied"
"""The key in its figures for the result of :func:`satisfied`."""
EVALUATED, UNREACHABLE = "evaluated", "unreachable"
"""The keys in its figures for the messages of each ``always`` and ``unreachable`` that was hit."""


class Gap(StrEnum):
    """A reason why reports may be missing. Runs store the values."""

    SKIPPED = "skipped"
    OVERWRITTEN = "overwritten"
    UNREADABLE = "unreadable"
    BUFFERED = "buffered"
    TOO_MANY = "too many"
    EMPTIED = "emptied"
    CUT = "cut"


@dataclass(frozen=True, slots=True)
class FailedReport:
    """A report of a false ``always``, or of a reached ``unreachable``.

    Attributes:
        at_ns: when the harness read it. It is negative before the load.
        place: the file and the line of the assertion, if the SDK reports them.
        details: those that the server has attached, as one line of JSON.
    """

    node: str
    at_ns: int
    is_unreachable: bool = False
    place: str = ""
    details: str = ""


@dataclass(frozen=True, slots=True)
class AssertionsSeen:
    """What the servers of a run have reported. The first three fields are by message.

    Attributes:
        invariants: how often each ``always`` and ``unreachable`` was evaluated.
        satisfied: how often each ``sometimes`` and ``reachable`` was true.
        gaps: for each node that has some, the reasons why reports may be missing.
        complaints: for each node whose SDK cannot use its file, the line in its log.
    """

    invariants: Mapping[str, int] = field(default_factory=dict)
    satisfied: Mapping[str, int] = field(default_factory=dict)
    failures: Mapping[str, tuple[FailedReport, ...]] = field(default_factory=dict)
    gaps: Mapping[str, tuple[Gap, ...]] = field(default_factory=dict)
    complaints: Mapping[str, str] = field(default_factory=dict)

    @property
    def is_empty(self) -> bool:
        """Whether there is no sign that the servers have assertions."""
        return not (self.invariants or self.satisfied or self.gaps or self.complaints)


def listed_in(results: Iterable[CheckResult], key: str) -> list[str]:
    """The messages in the figure :data:`EVALUATED` or :data:`UNREACHABLE`."""
    figures = (result.figures.get(key, ()) for result in results if result.checker == ASSERTIONS)
    return [message for some in figures for message in cast("tuple[str, ...]", some)]


def satisfied(results: Iterable[CheckResult]) -> dict[str, int]:
    """The message of each ``sometimes`` and ``reachable`` → how often servers reported it as true.

    An SDK reports only the first time in each process. The results may be those of several runs.
    """
    total = Counter[str]()
    for result in results:
        if result.checker == ASSERTIONS:
            total.update(cast("dict[str, int]", thaw(result.figures.get(SATISFIED))))
    return dict(total)

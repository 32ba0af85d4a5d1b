"""What the disks have seen of *marks*: large numbers that stand for the values of a history.

Times are those of CLOCK_MONOTONIC.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol, runtime_checkable

from harness.core.operations import Operation, written

MARKS_FILE = "marks.json"
STORING = frozenset({"write", "cas", "add", "append", "enqueue"})
"""The functions whose values get marks."""


class MarkPeriod(NamedTuple):
    """A period in which a disk had a mark. :class:`~.results.copies.Copy` has the details."""

    mark: int
    encoding: str
    file: str
    written_ns: int
    durable_ns: int | None
    removed_ns: int | None
    removed_by: str
    times: int


@dataclass(frozen=True, slots=True)
class DiskMarks:
    """What one disk has seen until it stopped looking."""

    sightings: tuple[MarkPeriod, ...]
    until_ns: int


@dataclass(frozen=True, slots=True)
class SeenMarks:
    """The content of marks.json.

    Attributes:
        marks: by the :func:`label` of their value.
        refusal: why the values have no marks, as a clause.
    """

    marks: Mapping[str, int] = field(default_factory=dict)
    disks: Mapping[str, DiskMarks] = field(default_factory=dict)
    refusal: str = ""


@runtime_checkable
class FindsMarks(Protocol):
    """A :class:`~harness.core.cluster.DiskControl` that looks for marks in its files."""

    async def watch_marks(self, node: str) -> None:
        """Begins to look."""

    async def seen_marks(self, node: str) -> DiskMarks:
        """Stops looking."""


def label(key: object, number: object) -> str:
    """Names a value of a key: ``k3=7``."""
    return f"{key}={number}"


def label_of(write: Operation) -> str:
    """Names the value that an operation stores."""
    return label(write.call.key, written(write))

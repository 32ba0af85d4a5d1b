"""Events of a run. The console and the run's files subscribe to them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeAlias

from harness.core.faults import FaultRecord
from harness.core.operations import Complete, Invoke, Operation
from harness.core.plan import Plan
from harness.core.protocols import NodeStatus
from harness.core.results.settings import Settings
from harness.core.run import Noticed
from harness.core.service_events import ServiceEvent
from harness.core.util.record import record
from harness.core.verdict import CheckResult, Verdict
from harness.core.walks import Scene


@dataclass(frozen=True, slots=True)
class RunStarted:
    plan: Plan
    folder: Path


LOAD = ("load", "warm-up", "faults", "heal")
"""The phases in which clients send requests.

A run without faults has only the phase ``load``. A run with faults has ``warm-up`` before the
faults, ``faults`` during them and ``heal`` after them.
"""


@dataclass(frozen=True, slots=True)
class PhaseBegan:
    """A phase of the run begins.

    The phases are set-up, one or more of :data:`LOAD`, recovery, final reads, tear-down and check.
    """

    at_ns: int
    phase: str


@dataclass(frozen=True, slots=True)
class Noted:
    """A line for the user, such as an automatic choice or a warning."""

    at_ns: int
    words: str


@dataclass(frozen=True, slots=True)
class LoadBegan:
    """Clients begin to send requests. This moment is time zero of the run.

    ``origin_ns`` is this moment on CLOCK_MONOTONIC. All calls, faults and samples come later.
    ``model`` and ``checkers`` name the model and the checks for the history. ``settings`` is
    what the clients ask of the system. ``plan`` is the new plan, if the set-up has changed it.
    ``addresses`` are those at which the nodes reach each other.
    """

    origin_ns: int
    model: str | None = None
    checkers: tuple[str, ...] = ()
    settings: Settings | None = None
    plan: Plan | None = None
    addresses: Mapping[str, str] = field(default_factory=dict)


@record
class OperationEnded:
    at_ns: int
    operation: Operation


@dataclass(frozen=True, slots=True)
class NodesSampled:
    """The status that each node reports. Nodes that did not answer are missing."""

    at_ns: int
    statuses: tuple[NodeStatus, ...]


@dataclass(frozen=True, slots=True)
class FaultChanged:
    """A fault began (``ended_ns`` is None) or ended."""

    at_ns: int
    record: FaultRecord


@dataclass(frozen=True, slots=True)
class StepTaken:
    """A step of a walk has ended."""

    at_ns: int
    scene: Scene


@dataclass(frozen=True, slots=True)
class JudgedSoFar:
    """The progress of the live check.

    ``checked`` is the number of operations that were checked so far. ``behind_ns`` is how far the
    check is behind the run. If the check has given up, ``limit`` is the reason.
    """

    at_ns: int
    verdict: Verdict
    checked: int
    behind_ns: int
    limit: str | None = None


@dataclass(frozen=True, slots=True)
class ViolationNoticed:
    """The live check found a violation. Happens at most once in a run."""

    at_ns: int
    noticed: Noticed


@dataclass(frozen=True, slots=True)
class Checked:
    at_ns: int
    result: CheckResult


@dataclass(frozen=True, slots=True)
class RunEnded:
    """The verdict is stored. No further event follows."""


RunEvent: TypeAlias = (
    RunStarted
    | PhaseBegan
    | Noted
    | LoadBegan
    | Invoke
    | Complete
    | OperationEnded
    | NodesSampled
    | FaultChanged
    | StepTaken
    | JudgedSoFar
    | ViolationNoticed
    | Checked
    | RunEnded
    | ServiceEvent
)
Subscriber: TypeAlias = Callable[[RunEvent], None]

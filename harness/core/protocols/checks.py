"""Checks, their data and their limits."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from math import inf
from pathlib import Path
from typing import Literal, Protocol, TypeAlias

from harness.core.application import Application
from harness.core.cluster.machine_clocks import MachineClock
from harness.core.copies import Copies
from harness.core.faults import FaultRecord
from harness.core.operations import History, Operation
from harness.core.plan import Plan
from harness.core.service_events import ServiceEvent
from harness.core.verdict import CheckResult

LastReads: TypeAlias = Literal["final", "ordinary"]


@dataclass(frozen=True, slots=True)
class Limits:
    """How much time and memory a check may use.

    The time is in wall seconds. The memory is in bytes, in addition to what the process uses when
    the check starts.

    ``until`` is the time at which all parts of the check must end, in seconds of
    ``time.perf_counter()``. Several checks can share it.
    """

    time_s: float = 60.0
    memory_bytes: int = 2 << 30
    until: float = inf

    def from_now(self) -> Limits:
        """The limits of a check that begins now."""
        return replace(self, until=min(self.until, time.perf_counter() + self.time_s))

    def at_most(self, seconds: float) -> Limits:
        """The limits of a part that may use at most this many seconds."""
        return replace(self, time_s=min(seconds, self.time_s))


@dataclass(frozen=True, slots=True)
class Evidence:
    """The data for a check. ``traces`` are the trace files of the nodes that have one.

    Times in traces are times of the host's CLOCK_MONOTONIC. ``origin_ns`` is the time of this clock
    at time zero of the history. If a node is in ``clocks``, its trace has times of another machine.
    """

    history: History
    nodes: tuple[str, ...] = ()
    model: str | None = None
    traces: Mapping[str, Path] = field(default_factory=dict)
    origin_ns: int = 0
    faults: tuple[FaultRecord, ...] = ()
    election_ms: int = 300
    """The longest election time-out of a node."""
    delay_doubt: str = field(default="", kw_only=True)
    """How the delays with ``for=run`` can explain a lack of service. Empty if they cannot."""
    isolation: str = ""
    """The isolation level that the database was asked for."""
    clocks: Mapping[str, MachineClock] = field(default_factory=dict)
    """The clock of each node that ran on another machine."""
    on_violation: Callable[[CheckResult], None] | None = None
    """A check can pass a proven violation to this before it explains it, so that it is stored."""
    application: Application | None = None
    """The user's own operations, if they were the workload."""
    promised_recovery_s: float | None = None
    """The value of ``--recovery-timeout``, if the user has set it."""
    rehearsal: Sequence[Sequence[Operation]] = ()
    """The calls of each key that a single client made before and after an application's load."""
    plan: Plan | None = field(default=None, kw_only=True)
    events: Sequence[ServiceEvent] = field(default=(), kw_only=True)
    """What the engine has seen besides the history."""
    logs: Mapping[str, Path] = field(default_factory=dict, kw_only=True)
    """The log file of each node."""
    copies: Copies | None = field(default=None, kw_only=True)
    """The copies of the acknowledged writes, if the disks have counted them."""
    last_reads: LastReads | None = field(default=None, kw_only=True)
    """What the last reads of each key in a recorded history are, if the user has said it."""
    origin: Literal["run", "file of a run", "file"] = field(default="run", kw_only=True)
    """Where the history comes from. Only a run chooses how long it waits for its final reads."""


class Checker(Protocol):
    """A check. Its result depends only on its arguments and the files that they name."""

    @property
    def name(self) -> str:
        """Its name in results and workloads."""

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Checks the data.

        UsageError is the only exception that it raises, whatever the data contains.

        Raises:
            UsageError: the history has operations that the check does not understand.
        """

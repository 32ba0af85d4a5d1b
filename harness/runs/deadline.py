"""Ends a run of a series when the budget ends, or when the series is stopped."""

from __future__ import annotations

import asyncio
import os
import threading
import time
from math import inf
from typing import TYPE_CHECKING

from harness.core.events import LOAD, PhaseBegan, RunEvent, RunStarted
from harness.core.plan import VM
from harness.core.protocols import Limits
from harness.core.util.reference_counts import DEMANDED, Claims
from harness.engine.prepared import Load

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

AFTER_LOAD_S = 3.0
"""A load that is late ends this long before the budget, so that the run still gets its verdict."""
POLL_S = 0.1
CHECKS_S = 2.0
"""The least time for the checks, even after the end of the budget."""


class Deadline(threading.Event):
    """Is set at the time ``until``, or by any message from ``parent``. The run is still checked.

    A run whose load has begun finishes its recovery and its final reads, which have their own time
    limits. So does a write that a walk demands. Otherwise the budget would drop just those runs in
    which a server hangs. A search finishes the test of a cause if the finding may be accepted.

    Attributes:
        phase: the phase in which the run was cut short. Otherwise its current phase.
    """

    def __init__(self, until: float = inf, parent: Connection | None = None) -> None:
        super().__init__()
        self._until = until
        self._parent = parent
        self._has_cut_load = False
        self._has_recovery = False
        self._must_finish = False
        self._demands: Claims[str] = Claims()
        self.phase = "set-up"

    def is_set(self) -> bool:
        is_late = self.is_over() and not (self._must_finish or self._demands.by_fault)
        return is_late or bool(self._parent and self._parent.poll())

    def is_over(self) -> bool:
        """Whether the budget has ended."""
        return time.time() >= self._until

    def shorten(self, until: float, needed_s: float) -> None:
        """Ends the run at ``until`` at the latest, and at once if it would need longer."""
        self._until = min(self._until, until)
        if time.time() + needed_s > self._until:
            self._until = min(self._until, time.time())

    def has_cut(self) -> bool:
        """Whether the run may have had less time than it needed."""
        return self._has_cut_load or self.is_over()

    def observe(self, event: RunEvent) -> None:
        """Follows the phases of the run."""
        if isinstance(event, RunStarted):
            self._has_recovery = not (event.plan.searches_crashes or event.plan.runtime == VM)
        if isinstance(event, PhaseBegan):
            self._must_finish = self._has_recovery and event.phase not in ("set-up", "check")
            if not self.has_cut():
                self.phase = event.phase

    def on_load(self, load: Load) -> None:
        """Sends this process's id to the parent, and sets the latest end of the load."""
        self._demands = load.injector.claims.of(DEMANDED)

        def end() -> None:
            """Ends the load, as soon as no walk demands a write."""
            if self._demands.by_fault:
                asyncio.get_running_loop().call_later(POLL_S, end)
                return
            self._has_cut_load = self.phase in LOAD
            if self._has_cut_load:
                load.end()

        if self._parent:
            self._parent.send(os.getpid())
        if self._until < inf:
            asyncio.get_running_loop().call_later(self._until - AFTER_LOAD_S - time.time(), end)

    def limits(self) -> Limits:
        """The limits of checks that begin now."""
        return Limits(until=time.perf_counter() + max(CHECKS_S, self._until - time.time()))

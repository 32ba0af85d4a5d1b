"""Everything that the engine does differently on real and on simulated nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Style:
    """How the engine conducts a run. Whether faults wait for failovers is part of the plan.

    Attributes:
        real_time: whether time passes while the harness computes. A simulation needs False, and
            works with every value of the other fields.
        exact: whether exits and the calls of a script are known exactly, and need no margin.
        routes: whether a client moves to another node when its own refuses calls.
        probes: whether clients read what was just written, and write when a fault begins or ends.
        reads_everywhere: whether the final reads ask every node, with one client for each.
        checks_service: whether outages are searched, and every kind of call must work again.
        paced: whether faults in rounds follow the speed of the system, instead of fixed times.
        awaits_faults: whether the load continues after a violation that precedes a requested fault.
        checks_live: whether a check during the load can end the load at a violation.
        stop_s: how long a server may take to stop at the end, before it is killed.
    """

    real_time: bool = True
    exact: bool = False
    routes: bool = True
    probes: bool = True
    reads_everywhere: bool = True
    checks_service: bool = True
    paced: bool = True
    stop_s: float = 2.0
    awaits_faults: bool = True
    checks_live: bool = True

    async def compute(self, work: Callable[..., T], *arguments: object) -> T:
        """Does work that may take seconds. In real time, agents get their heartbeats meanwhile."""
        return await asyncio.to_thread(work, *arguments) if self.real_time else work(*arguments)


REAL = Style()
SIMULATED = Style(
    False,
    exact=True,
    routes=False,
    probes=False,
    reads_everywhere=False,
    checks_service=False,
    paced=False,
    awaits_faults=False,
)
"""Stored simulations must repeat exactly, so these values never change."""

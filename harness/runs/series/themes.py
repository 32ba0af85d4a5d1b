"""The kinds of runs that a suite chooses from, in the order of their turns.

``all`` gives each fault one turn. Most real bugs need one fault many times, and a frequent bug ends
a run before a rare one shows. So most themes repeat a few faults that belong together.

The order is fixed. A choice by new points, log lines and answers finds no more of the simulated
Raft's seeded bugs, and finds some later, because a short suite has too few runs to learn from.
"""

from __future__ import annotations

from dataclasses import dataclass

LOSSES = ("list-append", "append", "set", "log", "job-queue")
"""Workloads in which no later write can hide a lost one."""
STREAMS = ("watch", "log", "watch-latest")
"""Their readers depend on the history that a snapshot removes."""
WATCHES = ("watch", "watch-progress", "log")
"""Their servers must keep events for a reader that falls behind."""
READS = ("register",)
"""It shows stale reads best. They need several nodes."""


@dataclass(frozen=True, slots=True)
class Theme:
    """A kind of run.

    Attributes:
        faults: as for ``--nemesis``. The theme is skipped if the first fault is not possible, and
            the other faults are optional. None lets the swarm choose.
        wants: the workloads that the theme gets first.
        nodes: the size of the cluster, if the system can have it.
        is_large: whether its first turn has ``--dataset large``. Later turns alternate.
    """

    faults: str | None
    seconds: float
    wants: tuple[str, ...] = ()
    intensity: str = "normal"
    rate: float = 200.0
    nodes: int = 3
    is_large: bool = False


QUIET = Theme("", 15, rate=1000.0)
"""Races need many operations and no fault.

The more of a system's workloads are transactions, the more themes are followed by such a run.
"""

LEVEL_TURNS = {
    "list-append": (-1, 0, -1, 1, 0, 0, 0),
    "rw-register": (1, 0, 0, 1, -1, 0, 0),
    "closed-predicate": (0, 1, 0, 0, -1, 0, 1),
}
"""The isolation levels of a workload's quiet runs in turn. 0 is the default, and -1 the weakest.

Each level comes early. At read committed, only lists show a conditional write that is not atomic.
"""

STATES = Theme("crash:every", 30, LOSSES, nodes=1)
"""It searches the crash states of one node, and has a turn whenever it is behind its share."""
STATES_SHARE = 0.15
"""The share of the time that :data:`STATES` gets."""
SIMPLE_STATES_SHARE = 0.4
"""Its share if there are no clusters or further isolation levels to test."""

BACKGROUND_RATE = 1 / 8
"""A factor for the rates if the system works in the background. Each call then starts jobs."""

SERVICE_THEMES = (
    Theme("calls", 40, LOSSES),
    Theme("calls:hold", 25, READS),
    Theme("all", 30, LOSSES),
    Theme("calls", 30),
    QUIET,
    Theme("partition@each", 15, LOSSES),
    Theme("pause@each", 15, READS),
    Theme("kill@each", 15, LOSSES, "brutal"),
    Theme("power:all@each", 10, LOSSES, "brutal"),
    Theme("partition:reject@each", 15, LOSSES),
    Theme("restart@each,answers@each", 20, LOSSES),
    Theme("crash@each", 20, LOSSES),
    Theme("pause:threads@each", 30, LOSSES),
    Theme("slow@each", 15),
    Theme("awkward-clients@each", 15, LOSSES),
    Theme("all", 60),
)
"""For a system of several services. If one is a cluster, they alternate with :data:`THEMES`."""

THEMES = (
    Theme("all", 20, LOSSES),
    QUIET,
    Theme("restart,snapshot,kill", 40, LOSSES, nodes=1, is_large=True),
    Theme("power:all,snapshot", 10, LOSSES, "brutal", nodes=1),
    Theme("pause:leader", 20, READS),
    Theme("crash", 25, LOSSES, rate=300.0),
    Theme("kill:all,partition:one", 25, LOSSES, "brutal"),
    Theme("laggard:snapshot-crash", 40, LOSSES),
    Theme("snapshot", 10, STREAMS, "brutal"),
    Theme("disk:lost-sync", 10, LOSSES, "brutal", nodes=1),
    Theme("laggard:snapshot", 25, STREAMS),
    Theme("late:leader", 30, READS),
    Theme("disk:full", 15, LOSSES, "brutal"),
    Theme("awkward-clients", 15, LOSSES, "brutal"),
    Theme("pause:threads", 30, LOSSES, rate=500.0),
    Theme("crash:every", 25, LOSSES, rate=300.0),
    Theme("awkward-clients:stop-reading,snapshot", 25, WATCHES, "brutal", 500.0, 1, is_large=True),
    Theme("crash:kill", 25, LOSSES, rate=300.0, is_large=True),
    Theme("partition,clock", 20, READS),
    Theme("restart,snapshot,action", 15),
    Theme("membership,kill,snapshot", 20, is_large=True),
    Theme("disk:io-error", 10, LOSSES, "brutal", nodes=1),
    Theme("churn,slow,answers", 20, LOSSES),
    Theme("calls", 25, LOSSES),
    Theme("crash:function", 25, LOSSES, rate=300.0),
    Theme("all", 40, nodes=5),
    Theme("crash,partition:one", 25, rate=300.0),
    Theme(None, 20),
)

"""The ways in which the steps of a walk act on a cluster. A plan lists those that are allowed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from harness.core.cluster.network import PORTS

HOLD, CUT, RESET, PORT = "hold", "cut", "reset", "port"
PAUSE, STOP, KILL, POWER = "pause", "stop", "kill", "power"
REMOVE, REPLACE, EMPTY = "remove", "replace", "empty"
TRANSFER, COMPACT, ACTION = "transfer", "compact", "action"
STALL = "stall"

ENDS = (STOP, KILL, POWER)
CHANGES = (REMOVE, REPLACE)
"""These ways change the members."""
DISK_ERRORS = ("io-error", "full", "lost-sync")


class Way(NamedTuple):
    """How a step does its work.

    Attributes:
        like: the ordinary fault that needs the same of the system and the runtime.
        capability: what the runtime must provide for it.
        words: what happens to a node, as the end of a sentence.
        noun: the same for a sentence about a cause.
    """

    like: str
    capability: str
    words: str = ""
    noun: str = ""


WAYS: Mapping[str, Way] = {
    HOLD: Way("partition", "late", "was cut off"),
    CUT: Way("partition", "partition", "was cut off"),
    RESET: Way("partition:reject", "reject", "was cut off with resets"),
    PORT: Way("partition:port=1", PORTS, "was cut off at one port"),
    PAUSE: Way("pause", "pause", "was paused", "a pause"),
    TRANSFER: Way("transfer", "transfer"),
    COMPACT: Way("snapshot", "snapshot"),
    ACTION: Way("action", "snapshot"),
    STOP: Way("restart", "kill", "was stopped", "a clean restart"),
    KILL: Way("kill", "kill", "was killed", "a kill"),
    REMOVE: Way("membership:remove", "membership", "was removed"),
    REPLACE: Way("membership:replace", "membership", "was removed, to return with an empty disk"),
    EMPTY: Way("kill", "membership", "lost its disk"),
    POWER: Way("power", "power", "lost its power", "a power loss"),
    STALL: Way("crash:kill", "disk"),
    "io-error": Way("disk:io-error", "disk", "had an input/output error", "an input/output error"),
    "full": Way("disk:full", "disk", "had a full disk", "a full disk"),
    "lost-sync": Way("disk:lost-sync", "disk", "had a failed sync", "a failed sync"),
}
NEED_DISKS = (POWER, STALL, *DISK_ERRORS)

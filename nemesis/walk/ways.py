"""The ways in which the steps of a walk act on a cluster. A plan lists those that are allowed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from harness.core import operators
from harness.core.cluster.network import PORTS
from harness.core.protocols import HasLeader, Target
from harness.nemesis.admin.rejoin import member_operator

HOLD, CUT, RESET, PORT = "hold", "cut", "reset", "port"
PAUSE, STOP, KILL, POWER = "pause", "stop", "kill", "power"
REMOVE, REPLACE, EMPTY = "remove", "replace", "empty"
TRANSFER, COMPACT, ACTION = "transfer", "compact", "action"
STALL, WAIT = "stall", "wait"
CLOCK = "clock"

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
        methods: those of the client that it calls.
    """

    like: str
    capability: str
    words: str = ""
    noun: str = ""
    methods: tuple[str, ...] = ()


_OF_MEMBERS = operators.REMOVE, operators.ADD

WAYS: Mapping[str, Way] = {
    HOLD: Way("partition", "late", "was cut off"),
    CUT: Way("partition", "partition", "was cut off"),
    RESET: Way("partition:reject", "reject", "was cut off with resets"),
    PORT: Way("partition:port=1", PORTS, "was cut off at one port"),
    PAUSE: Way("pause", "pause", "was paused", "a pause"),
    TRANSFER: Way("transfer", "transfer", methods=(operators.TRANSFER,)),
    COMPACT: Way("snapshot", "snapshot", methods=(operators.COMPACT,)),
    ACTION: Way("action", "snapshot"),
    STOP: Way("restart", "kill", "was stopped", "a clean restart"),
    KILL: Way("kill", "kill", "was killed", "a kill"),
    REMOVE: Way("membership:remove", "membership", "was removed", methods=_OF_MEMBERS),
    REPLACE: Way(
        "membership:replace",
        "membership",
        "was removed, to return with an empty disk",
        methods=_OF_MEMBERS,
    ),
    EMPTY: Way("kill", "membership", "lost its disk"),
    POWER: Way("power", "power", "lost its power", "a power loss"),
    CLOCK: Way("clock", "clock"),
    STALL: Way("crash:kill", "disk"),
    WAIT: Way("disk:slow", "disk", noun="a waiting file operation"),
    "io-error": Way("disk:io-error", "disk", "had an input/output error", "an input/output error"),
    "full": Way("disk:full", "disk", "had a full disk", "a full disk"),
    "lost-sync": Way("disk:lost-sync", "disk", "had a failed sync", "a failed sync"),
}
NEED_DISKS = (POWER, STALL, WAIT, *DISK_ERRORS)


def questions_of(target: Target) -> set[str]:
    """Which of ``leader`` and ``members`` a target can answer. Some rows need them like ways."""
    operator = member_operator(target)
    answers = {
        operators.NAME_LEADER: isinstance(target, HasLeader),
        operators.MEMBERS: not (operator and operator.lacks(operators.MEMBERS)),
    }
    return {question for question, is_answered in answers.items() if is_answered}

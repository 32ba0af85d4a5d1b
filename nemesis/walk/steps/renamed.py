"""Converts the steps with disks that versions 0.6.0 to 0.8.0 have stored."""

from __future__ import annotations

from harness.nemesis.walk.traps import IN_SYNC
from harness.nemesis.walk.ways import KILL, WAIT

_SLOW_SYNCS = "slow-sync"


def todays_way(way: str) -> str:
    """The name that a stored way has now."""
    return WAIT if way == _SLOW_SYNCS else way


def todays_step(step: object) -> object:
    """The plain data of a step in today's form. Wrong data stay as they are."""
    match step:
        case {"does": "kill in sync", **rest}:
            return {"does": "crash in writes", "way": KILL, "point": IN_SYNC, "writers": 1} | rest
        case {"does": "fail disk", **rest}:
            return {"does": "crash in writes"} | rest
        case {"way": way, **rest} if way == _SLOW_SYNCS:
            return {"way": WAIT, "point": IN_SYNC} | rest
    return step

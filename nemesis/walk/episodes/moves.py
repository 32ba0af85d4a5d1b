"""The table of all moves. In a *move*, a victim does something until a trigger, and is harmed."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import NamedTuple

from harness.core import checklist as rows


class Role(StrEnum):
    LEADER = "the leader"
    FOLLOWER = "a follower"
    SAME = "the last victim"
    ALL = "all nodes"


class Activity(StrEnum):
    WRITES = "writes"
    SHORT_CATCH_UP = "a short catch-up"
    LONG_CATCH_UP = "a long catch-up"
    START = "a start"
    ELECTION = "an election"
    ACTION = "an action"
    TRANSFER = "a transfer"
    REMOVAL = "a removal"
    ADDITION = "an addition"
    STORM = "a storm"
    REDRAWS = "redraws"


OF_SERVING_NODES = Activity.WRITES, Activity.ACTION, Activity.TRANSFER
OF_ABSENT_NODES = (
    Activity.SHORT_CATCH_UP,
    Activity.LONG_CATCH_UP,
    Activity.START,
    Activity.REMOVAL,
    Activity.ADDITION,
)
"""In these activities, the others must serve without the victim."""


class Trigger(StrEnum):
    FILE = "a file operation"
    MESSAGE = "a message"
    NEW_LEADER = "a new leader"
    ANSWER = "an answer"


class Harm(StrEnum):
    """What happens to the victim. It lasts until the episode ends, or a later move needs it."""

    CUT = "a cut"
    ONE_WAY = "a one-way hold"
    CRASH = "a crash"
    ERROR = "a disk error"
    WAIT = "a waiting operation"
    SKEW = "wrong clocks"
    LOST_VOLUME = "a lost volume"


class Move(NamedTuple):
    role: Role
    activity: Activity
    trigger: Trigger
    harm: Harm

    @property
    def name(self) -> str:
        """Labels its steps. A suite avoids power losses under a name that has had a failure."""
        return f"{self.activity} of {self.role}" if self.role is Role.ALL else self.activity.value


_OF_FILES = Harm.CRASH, Harm.ERROR, Harm.WAIT
_OF_LINKS = Harm.CRASH, Harm.CUT, Harm.ONE_WAY
_PLAIN = Harm.CRASH, Harm.CUT

TABLE: Mapping[Activity, Mapping[Trigger, tuple[Harm, ...]]] = {
    Activity.WRITES: {
        Trigger.FILE: _OF_FILES,
        Trigger.MESSAGE: _OF_LINKS,
        Trigger.ANSWER: (*_OF_LINKS, Harm.SKEW, Harm.LOST_VOLUME),
    },
    Activity.SHORT_CATCH_UP: {
        Trigger.FILE: _OF_FILES,
        Trigger.MESSAGE: _PLAIN,
        Trigger.ANSWER: _PLAIN,
    },
    Activity.LONG_CATCH_UP: {
        Trigger.FILE: _OF_FILES,
        Trigger.MESSAGE: _PLAIN,
        Trigger.ANSWER: _PLAIN,
    },
    Activity.START: {
        Trigger.FILE: _OF_FILES,
        Trigger.ANSWER: _PLAIN,
    },
    Activity.ELECTION: {
        Trigger.FILE: _OF_FILES,
        Trigger.MESSAGE: _OF_LINKS,
        Trigger.NEW_LEADER: _OF_LINKS,
        Trigger.ANSWER: _OF_LINKS,
    },
    Activity.ACTION: {
        Trigger.FILE: _OF_FILES,
        Trigger.ANSWER: _PLAIN,
    },
    Activity.TRANSFER: {
        Trigger.ANSWER: _PLAIN,
    },
    Activity.REMOVAL: {
        Trigger.MESSAGE: _PLAIN,
        Trigger.ANSWER: _PLAIN,
    },
    Activity.ADDITION: {
        Trigger.MESSAGE: _PLAIN,
        Trigger.ANSWER: _PLAIN,
    },
    Activity.STORM: {
        Trigger.ANSWER: (Harm.CUT,),
    },
    Activity.REDRAWS: {
        Trigger.FILE: _OF_FILES,
        Trigger.MESSAGE: _OF_LINKS,
    },
}


def _has_meaning(move: Move) -> bool:
    """A cut in writes or an election separates all nodes, but the leader has most to lose."""
    if move.activity in (Activity.STORM, Activity.REDRAWS):
        return move.role is Role.FOLLOWER  # They choose their own victims.
    if move.role is Role.ALL:
        return move.harm is Harm.CRASH and move.trigger is not Trigger.FILE
    cuts_all = move.harm is Harm.CUT and move.activity in (Activity.WRITES, Activity.ELECTION)
    return move.role is not Role.FOLLOWER or not cuts_all


MOVES = [
    Move(role, activity, trigger, harm)
    for activity, triggers in TABLE.items()
    for trigger, harms in triggers.items()
    for harm in harms
    for role in Role
    if _has_meaning(Move(role, activity, trigger, harm))
]

FOR_ROWS: Mapping[str, Move] = {
    rows.SKEW: Move(Role.LEADER, Activity.WRITES, Trigger.ANSWER, Harm.SKEW),
    rows.LOST_VOLUME: Move(Role.FOLLOWER, Activity.WRITES, Trigger.ANSWER, Harm.LOST_VOLUME),
    rows.ALL_LOSE_POWER: Move(Role.ALL, Activity.WRITES, Trigger.ANSWER, Harm.CRASH),
    rows.ALL_KILLED: Move(Role.ALL, Activity.WRITES, Trigger.ANSWER, Harm.CRASH),
    rows.RETURN: Move(Role.FOLLOWER, Activity.SHORT_CATCH_UP, Trigger.ANSWER, Harm.CUT),
    rows.HOP: Move(Role.LEADER, Activity.ELECTION, Trigger.ANSWER, Harm.CUT),
}
"""The moves for those rows of the checklist that a walk does not leave to chance."""

"""The situations that any replicated store must survive. They name no protocol.

A run counts a situation only with evidence, and only if it has read the nodes afterwards. A suite
stores the counts as visits to points of the kind :data:`CHECKLIST`, under the ids below.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from harness.core.promises import OFF, Promises

CHECKLIST = "checklist"
OF_SERVERS = ASSERTION, ALARM = "assertion", "alarm"
"""The kinds of further counts: a server's own goals, and the reports of its sanitizers."""

FAILOVER, RETURN = "failover", "follower-returns"
ALL_LOSE_POWER, ALL_KILLED = "all-lose-power", "all-killed"
WITHOUT_EACH, HOP, FORMER_LEADER = "without-each-node", "hop", "former-leader-returns"
SNAPSHOT, CUT_CATCH_UP = "catch-up-by-snapshot", "catch-up-cut"
IN_WRITE, IN_LOAD, IN_ELECTION = "crash-in-write", "crash-under-load", "crash-in-hop"
IN_CATCH_UP, IN_RECOVERY = "crash-in-catch-up", "crash-in-recovery"
IN_COMPACTION, TWO_CRASHES = "crash-in-compaction", "power-loss-after-kill"
AFTER_ELECTION, AFTER_COMPACTION = "restart-after-election", "restart-after-compaction"
AFTER_MEMBERS, AFTER_REQUEST = "restart-after-members", "restart-after-request"
DISK_ERROR, MEMBERS, TRANSFER = "disk-error", "members-change", "leader-transfer"
CIRCLE, LAGGARD, STORM = "circle-of-majorities", "two-majorities-missed", "storm"
ABSENT_REMOVED, LEADER_REMOVED = "absent-node-removed", "leader-removed"
TWO_CHANGES, DISK_WAIT = "two-changes-overlap", "disk-wait"
SKEW, LOST_VOLUME = "clock-skew", "lost-volume"

NO_FILES = "power-losses-on-unused-folders"
"""Counts the power losses that were only kills, because the data folders were unused."""
UNSKEWED = "walks-with-unskewed-clocks"
"""Counts the walks in which a server could not be traced, or read no clock."""
COUNTED_WRITES, SHORT_WRITES = "counted-writes", "writes-without-majority"
SURVIVED_SHORT = "power-losses-at-short-writes"
"""Counts the runs that lost nothing in a power loss at a write with too few copies."""
UNSEEN_COPIES = "runs-with-unseen-copies"
REPAIRED_STARTS = "repaired-starts"
FAILED_IN = "failed after a power loss in "
"""With the name of a move, it counts the walks that failed in this way."""
LEARNT = "learnt: "
"""With a key of ``Tally.learnt``, it passes this count on to the later walks of a suite."""


class Row(NamedTuple):
    """A situation, and what a walk needs to get there.

    Attributes:
        needs: the ways that the walk must be allowed, and the questions that the client must
            answer: ``leader`` and ``members``. ``a|b`` means one of the two.
        least_nodes: the smallest cluster in which it is possible.
    """

    words: str
    needs: tuple[str, ...] = ()
    least_nodes: int = 3


_AT_POINT, _CHANGE = ("kill", "stall"), "remove|replace"

ROWS: Mapping[str, Row] = {
    FAILOVER: Row("A majority without the leader took a write"),
    ALL_LOSE_POWER: Row("All nodes lost their power just after a write", needs=("power",)),
    ALL_KILLED: Row("All nodes were killed just after a write", needs=("kill",)),
    RETURN: Row("A follower missed writes, returned, and served"),
    WITHOUT_EACH: Row("The cluster took a write without each node in turn"),
    CIRCLE: Row("Bare majorities took over from each other in turn"),
    HOP: Row("A bare majority followed another one, and took a write"),
    FORMER_LEADER: Row("A former leader returned, which got writes while cut off"),
    LAGGARD: Row(
        "A follower missed the writes of two majorities, and then a third one needed it",
        least_nodes=5,
    ),
    STORM: Row("Independent faults overlapped under load"),
    SKEW: Row("A clock jumped or ran fast while the leader was cut off", needs=("clock",)),
    SNAPSHOT: Row("A follower caught up by a snapshot, as a log tells"),
    CUT_CATCH_UP: Row("A catch-up was cut after some of its messages", needs=("hold",)),
    IN_WRITE: Row("A node crashed at a file operation during writes", needs=_AT_POINT),
    IN_LOAD: Row("A node crashed under a heavy load", needs=("kill",)),
    IN_CATCH_UP: Row("A node crashed at a file operation of its catch-up", needs=_AT_POINT),
    IN_RECOVERY: Row("A node crashed at a file operation of its start", needs=_AT_POINT),
    IN_ELECTION: Row("A node crashed at a file operation while a majority formed", needs=_AT_POINT),
    IN_COMPACTION: Row(
        "A node crashed at a file operation of an operator's action",
        needs=(*_AT_POINT, "compact|action"),
    ),
    TWO_CRASHES: Row(
        "A node was killed in a sync, and then lost its power", needs=(*_AT_POINT, "power")
    ),
    AFTER_ELECTION: Row("A node restarted just after an election", needs=("kill",)),
    AFTER_COMPACTION: Row("A node restarted just after a compaction", needs=("kill", "compact")),
    AFTER_MEMBERS: Row("A node restarted just after a change of members", needs=("kill", _CHANGE)),
    AFTER_REQUEST: Row("A node restarted while a request had no answer", needs=("kill", "hold")),
    DISK_ERROR: Row(
        "A file operation failed, and then its node was needed", needs=("io-error|full|lost-sync",)
    ),
    DISK_WAIT: Row("A file operation waited while the cluster moved on", needs=("wait",)),
    LOST_VOLUME: Row("A member lost its volume, and served again", needs=("empty",)),
    MEMBERS: Row("The members changed", needs=(_CHANGE,)),
    ABSENT_REMOVED: Row(
        "A node was removed while it was away, and returned with its old data", needs=(_CHANGE,)
    ),
    LEADER_REMOVED: Row(
        "The leader was asked to remove itself under load", needs=(_CHANGE, "leader")
    ),
    TWO_CHANGES: Row(
        "Two requests to change the members overlapped", needs=("remove", "leader", "members")
    ),
    TRANSFER: Row("The leader handed over to another node", needs=("transfer",)),
}


def allowed_rows(means: Collection[str], nodes: int) -> list[str]:
    """The ids of the rows that a walk with these ways and questions can reach."""

    def is_met(need: str) -> bool:
        return any(alternative in means for alternative in need.split("|"))

    return [
        name
        for name, row in ROWS.items()
        if nodes >= row.least_nodes and all(is_met(need) for need in row.needs)
    ]


def needed_rows(allowed: Sequence[str]) -> list[str]:
    """The rows that a suite must reach to pass. Kills count only if no power loss is possible."""
    crash = ALL_LOSE_POWER if ALL_LOSE_POWER in allowed else ALL_KILLED
    return [name for name in allowed if name in (FAILOVER, crash, RETURN, SKEW)]


def cannot_skew(counts: Mapping[str, int]) -> bool:
    """Whether walks have tried to skew the servers' clocks, but always in vain."""
    return bool(counts.get(UNSKEWED)) and not counts.get(SKEW)


def promised_rows(allowed: Sequence[str], promises: Promises) -> list[str]:
    """The allowed rows without those that would need more than the system promises."""
    unpromised = {
        FAILOVER: not promises.owes_failover,
        RETURN: promises.failover == OFF,
        SKEW: promises.failover == OFF,
        ALL_LOSE_POWER: not promises.copies,
    }
    return [name for name in allowed if not unpromised.get(name)]

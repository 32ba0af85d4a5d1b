"""The situations that any replicated store must survive. They name no protocol.

A run counts a situation only with evidence, and only if it has read the nodes afterwards. A suite
stores the counts as visits to points of the kind :data:`CHECKLIST`, under the ids below.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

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

NO_FAILOVER, NEEDS_ALL = "no-failover", "needs-all-nodes"
"""Counts of walks that have waited for the whole ``--recovery-timeout``."""
NO_FILES = "power-losses-without-files"
COUNTED_WRITES, SHORT_WRITES = "counted-writes", "writes-without-majority"
UNSEEN_COPIES = "runs-with-unseen-copies"
FAILED_IN = "failed after a power loss in "
"""With the id of a row, it counts the walks that failed in this way."""


class Row(NamedTuple):
    """A situation.

    Attributes:
        usual: about how often one walk on fast servers reaches it.
        needs: the walk must be allowed all these ways. ``a|b`` means one of the two.
        waived_by: a count that shows that the system cannot get there.
        waiver: says so.
    """

    words: str
    usual: int = 1
    needs: tuple[str, ...] = ()
    waived_by: str = ""
    waiver: str = ""


_AT_POINT, _CHANGE = ("kill", "stall"), "remove|replace"

ROWS: Mapping[str, Row] = {
    FAILOVER: Row(
        "A majority without the leader took a write",
        8,
        waived_by=NO_FAILOVER,
        waiver="the cluster did not fail over",
    ),
    ALL_LOSE_POWER: Row(
        "All nodes lost their power just after a write",
        needs=("power",),
        waived_by=NO_FILES,
        waiver="the data folders were unused, so they were only killed",
    ),
    ALL_KILLED: Row("All nodes were killed just after a write", needs=("kill",)),
    RETURN: Row(
        "A follower missed writes, returned, and served",
        20,
        waived_by=NEEDS_ALL,
        waiver="no write succeeded without a node",
    ),
    WITHOUT_EACH: Row("The cluster took a write without each node in turn"),
    HOP: Row("A bare majority followed another one, and took a write", 10),
    FORMER_LEADER: Row("A former leader returned, which got writes while cut off", 4),
    SNAPSHOT: Row("A follower caught up by a snapshot, as a log tells", 4),
    CUT_CATCH_UP: Row("A catch-up was cut after some of its messages", 4, ("hold",)),
    IN_WRITE: Row("A node crashed at a file operation during writes", 3, _AT_POINT),
    IN_LOAD: Row("A node crashed under a heavy load", 3, ("kill",)),
    IN_CATCH_UP: Row("A node crashed at a file operation of its catch-up", 8, _AT_POINT),
    IN_RECOVERY: Row("A node crashed at a file operation of its start", 3, _AT_POINT),
    IN_ELECTION: Row("A node crashed at a file operation while a majority formed", 1, _AT_POINT),
    IN_COMPACTION: Row(
        "A node crashed at a file operation of an operator's action",
        2,
        (*_AT_POINT, "compact|action"),
    ),
    TWO_CRASHES: Row(
        "A node was killed in a sync, and then lost its power", 1, (*_AT_POINT, "power")
    ),
    AFTER_ELECTION: Row("A node restarted just after an election", 2, ("kill",)),
    AFTER_COMPACTION: Row("A node restarted just after a compaction", 1, ("kill", "compact")),
    AFTER_MEMBERS: Row("A node restarted just after a change of members", 1, ("kill", _CHANGE)),
    AFTER_REQUEST: Row("A node restarted while a request had no answer", 1, ("kill", "hold")),
    DISK_ERROR: Row("A disk failed for a moment", 1, ("io-error|full|lost-sync",)),
    MEMBERS: Row("The members changed", 1, (_CHANGE,)),
    TRANSFER: Row("The leader handed over to another node", 1, ("transfer",)),
}


def allowed_rows(ways: frozenset[str]) -> list[str]:
    """The ids of the rows that a walk with these ways can reach."""
    return [
        name
        for name, row in ROWS.items()
        if all(ways.intersection(need.split("|")) for need in row.needs)
    ]


def needed_rows(allowed: Sequence[str]) -> list[str]:
    """Those without which a suite cannot pass. Kills count only if no power loss is possible."""
    crash = ALL_LOSE_POWER if ALL_LOSE_POWER in allowed else ALL_KILLED
    return [name for name in allowed if name in (FAILOVER, crash, RETURN)]


def is_settled(name: str, counts: Mapping[str, int]) -> bool:
    """Whether a row was reached, or is known to be out of the system's reach."""
    return bool(counts.get(name) or counts.get(ROWS[name].waived_by))

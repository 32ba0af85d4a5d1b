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
"""With the id of a row, it counts the walks that failed in this way."""
LEARNT = "learnt: "
"""With a key of ``Tally.learnt``, it passes this count on to the later walks of a suite."""


class Row(NamedTuple):
    """A situation, and how a walk gets there.

    Attributes:
        episode: the method that draws a walk's steps for it. Empty if other steps reach the row on
            their way.
        weight: its episodes' share of the time, in proportion to the other weights.
        usual: about how often one walk on fast servers reaches it.
        needs: the ways that the walk must be allowed, and the questions that the client must
            answer: ``leader`` and ``members``. ``a|b`` means one of the two.
        least_nodes: the smallest cluster in which it is possible.
    """

    words: str
    episode: str = ""
    weight: int = 0
    usual: int = 1
    needs: tuple[str, ...] = ()
    least_nodes: int = 3


_AT_POINT, _CHANGE = ("kill", "stall"), "remove|replace"

ROWS: Mapping[str, Row] = {
    FAILOVER: Row("A majority without the leader took a write", usual=8),
    ALL_LOSE_POWER: Row(
        "All nodes lost their power just after a write",
        "returns.all_lose_power",
        weight=2,
        needs=("power",),
    ),
    ALL_KILLED: Row(
        "All nodes were killed just after a write",
        "returns.all_killed",
        weight=1,
        needs=("kill",),
    ),
    RETURN: Row(
        "A follower missed writes, returned, and served",
        "returns.plain",
        weight=2,
        usual=20,
    ),
    WITHOUT_EACH: Row("The cluster took a write without each node in turn"),
    CIRCLE: Row("Bare majorities took over from each other in turn"),
    HOP: Row(
        "A bare majority followed another one, and took a write",
        "hops.plain",
        weight=8,
        usual=10,
    ),
    FORMER_LEADER: Row(
        "A former leader returned, which got writes while cut off",
        "hops.repair",
        weight=6,
        usual=4,
    ),
    LAGGARD: Row(
        "A follower missed the writes of two majorities, and then a third one needed it",
        "hops.repair_with_laggard",
        weight=4,
        least_nodes=5,
    ),
    STORM: Row("Independent faults overlapped under load", "storms.storm", weight=8),
    SKEW: Row(
        "A clock jumped or ran fast while the leader was cut off",
        "clocks.skew",
        weight=4,
        usual=3,
        needs=("clock",),
    ),
    SNAPSHOT: Row("A follower caught up by a snapshot, as a log tells", usual=4),
    CUT_CATCH_UP: Row(
        "A catch-up was cut after some of its messages",
        "returns.cut_catch_up",
        weight=4,
        usual=4,
        needs=("hold",),
    ),
    IN_WRITE: Row(
        "A node crashed at a file operation during writes",
        "returns.crash_in_write",
        weight=3,
        usual=3,
        needs=_AT_POINT,
    ),
    IN_LOAD: Row(
        "A node crashed under a heavy load",
        "returns.crash_under_load",
        weight=3,
        usual=3,
        needs=("kill",),
    ),
    IN_CATCH_UP: Row(
        "A node crashed at a file operation of its catch-up",
        "returns.crash_in_catch_up",
        weight=17,
        usual=8,
        needs=_AT_POINT,
    ),
    IN_RECOVERY: Row(
        "A node crashed at a file operation of its start",
        "returns.crash_in_recovery",
        weight=2,
        usual=3,
        needs=_AT_POINT,
    ),
    IN_ELECTION: Row(
        "A node crashed at a file operation while a majority formed",
        "hops.crash_in_election",
        weight=4,
        needs=_AT_POINT,
    ),
    IN_COMPACTION: Row(
        "A node crashed at a file operation of an operator's action",
        "returns.crash_in_action",
        weight=3,
        usual=2,
        needs=(*_AT_POINT, "compact|action"),
    ),
    TWO_CRASHES: Row(
        "A node was killed in a sync, and then lost its power",
        "hops.two_crashes",
        weight=2,
        needs=(*_AT_POINT, "power"),
    ),
    AFTER_ELECTION: Row(
        "A node restarted just after an election",
        "hops.restart_after_election",
        weight=7,
        usual=2,
        needs=("kill",),
    ),
    AFTER_COMPACTION: Row("A node restarted just after a compaction", needs=("kill", "compact")),
    AFTER_MEMBERS: Row(
        "A node restarted just after a change of members",
        "operators.restart_after_change",
        weight=3,
        needs=("kill", _CHANGE),
    ),
    AFTER_REQUEST: Row(
        "A node restarted while a request had no answer",
        "returns.restart_after_request",
        weight=3,
        needs=("kill", "hold"),
    ),
    DISK_ERROR: Row(
        "A file operation failed, and then its node was needed",
        "disks.error",
        weight=30,
        usual=3,
        needs=("io-error|full|lost-sync",),
    ),
    DISK_WAIT: Row(
        "A file operation waited while the cluster moved on",
        "disks.wait",
        weight=30,
        usual=3,
        needs=("wait",),
    ),
    LOST_VOLUME: Row(
        "A member lost its volume, and served again",
        "returns.lose_volume",
        weight=4,
        needs=("empty",),
    ),
    MEMBERS: Row("The members changed", "operators.change", weight=4, usual=3, needs=(_CHANGE,)),
    ABSENT_REMOVED: Row(
        "A node was removed while it was away, and returned with its old data",
        "operators.remove_absent_node",
        weight=4,
        needs=(_CHANGE,),
    ),
    LEADER_REMOVED: Row(
        "The leader was asked to remove itself under load",
        "operators.remove_leader",
        weight=4,
        needs=(_CHANGE, "leader"),
    ),
    TWO_CHANGES: Row(
        "Two requests to change the members overlapped",
        "operators.two_changes",
        weight=3,
        needs=("remove", "leader", "members"),
    ),
    TRANSFER: Row(
        "The leader handed over to another node",
        "operators.transfer",
        weight=1,
        needs=("transfer",),
    ),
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

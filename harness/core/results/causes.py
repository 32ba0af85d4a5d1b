"""The cause of a violation, and the ids by which suites group failed runs.

Suites store the id of a cause, so an id never changes. A violation in the nodes' traces is a cause
too. Its id is the id of its kind, unless :data:`OF_TRACES` has another one.
"""

from __future__ import annotations

from dataclasses import dataclass

from harness.core import findings


@dataclass(frozen=True, slots=True)
class CauseTest:
    """What a test has shown in which the failure was gone without its cause.

    Attributes:
        id: that of a finding with this repair. Empty for a race, because all races have one id.
        faults: the families of the faults that can show the failure. Empty if it needs none.
        syncs: those that simulate the repair.
    """

    id: str = ""
    faults: tuple[str, ...] = ()
    syncs: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Cause:
    """The likely cause of a violation (docs/verdicts.md). ``Cause()`` is an unknown one.

    Attributes:
        id: empty if the evidence fits several causes.
        node: the node that made the mistake, if it is known.
        at_ns: when the mistake was made or first seen, in run nanoseconds.
        evidence: texts for people. They may quote a server's log, so a view must escape them.
        trace: the records in the node's trace just before the mistake. Summaries leave them out.
        is_unknown: whether the evidence has only facts that explain nothing.
        test: None for a guess.
        variant: the rule or the symptom that tells it from another cause with this id in its run.
    """

    id: str = ""
    node: str | None = None
    at_ns: int | None = None
    evidence: tuple[str, ...] = ()
    trace: str = ""
    is_unknown: bool = False
    test: CauseTest | None = None
    variant: str = ""

    @property
    def words(self) -> str:
        """The evidence and the trace as one text."""
        return " ".join(filter(None, (*self.evidence, self.trace)))


UNREPLICATED = findings.ACKNOWLEDGED_TOO_EARLY
NOT_ON_DISK = "not on disk"
NEVER_SYNCS = "the system never syncs its writes"
NEVER_STORED = "never stored"
LEADER_WITHOUT_WRITE = "leader without the write"
REMOVED = "removed from a log"
NOT_RETURNED = "stored but not returned"
LOST_DISK = "rejoined without its disk"
OLD_LEADER = "read from an old leader"
LAGGING_FOLLOWER = "read from a follower"
UNCOMMITTED_READ = "read of an uncommitted write"
APPLIED_TWICE = "applied twice"
REFUSED_BUT_APPLIED = "refused but applied"
EXPIRED_LOCK = "expired lock"
EXITS = findings.DOES_NOT_START_AGAIN
LOGS_DIVERGE = "logs diverge"
NEW_LEADER = "read from a new leader"
OLD_READ_INDEX = "old read index"
BAD_SNAPSHOT = "wrong snapshot"
UNSAFE_CHANGE = "unsafe change of members"
WRONG_ANSWER = "answer to another request"
WRONG_RESULT = "wrong result"
CHANGED_MESSAGE = "changed message"
NO_LEADER = "no leader"
NO_COMMIT = "leader without progress"
STUCK_FOLLOWER = "follower without progress"
COMPACTED_TOO_MUCH = "compacted too much"
HELD = "a thread is held at a function"
RACE = "a race between concurrent calls"
UNPROTECTED_UPSERT = "unprotected read by an upsert"
SEPARATE_NODES = "separate nodes"
LEFTOVER_DATA = "leftover data"

OF_TRACES = dict.fromkeys(
    (
        findings.LOGS_DO_NOT_MATCH,
        findings.TWO_WRITES_IN_ONE_PLACE,
        findings.COMMITTED_ENTRY_CHANGED,
        findings.COMMITTED_ENTRY_WAS_DROPPED,
        findings.LEADER_LACKS_A_COMMITTED_ENTRY,
    ),
    LOGS_DIVERGE,
)
"""Violations in the traces that have one cause, because chance decides which comes first."""

TITLES = {
    UNREPLICATED: "writes are acknowledged before a majority has them",
    NOT_ON_DISK: "acknowledged data is not on disk",
    NEVER_STORED: "an acknowledged write is never stored",
    LEADER_WITHOUT_WRITE: "a node without an acknowledged write becomes the leader",
    REMOVED: "an acknowledged write is removed from a log",
    NOT_RETURNED: "a write is stored, but not returned",
    LOST_DISK: "a node rejoins as the same member after it lost its disk",
    OLD_LEADER: "a leader serves reads without a quorum",
    LAGGING_FOLLOWER: "a follower serves reads from an old copy",
    UNCOMMITTED_READ: "a leader returns writes that are not committed",
    APPLIED_TWICE: "a repeated request takes effect twice",
    REFUSED_BUT_APPLIED: "a refused request takes effect",
    EXPIRED_LOCK: "locks expire",
    LOGS_DIVERGE: "the logs of the nodes diverge",
    EXITS: "a server does not start again",
    NEW_LEADER: "a new leader serves reads before its first commit",
    OLD_READ_INDEX: "reads wait for an index that is too old",
    BAD_SNAPSHOT: "a snapshot has the wrong index or term",
    UNSAFE_CHANGE: "a leader changes the members in an unsafe way",
    WRONG_ANSWER: "a client gets the result of another request",
    WRONG_RESULT: "the state machine returns a wrong result",
    CHANGED_MESSAGE: "messages change on their way",
    NO_LEADER: "no leader is elected, or none lasts",
    NO_COMMIT: "requests reach the leader, but get no result",
    STUCK_FOLLOWER: "a follower never catches up",
    COMPACTED_TOO_MUCH: "a compaction removes more events than it reports",
    UNPROTECTED_UPSERT: "a published bug of INSERT … ON CONFLICT",
    SEPARATE_NODES: "the nodes never formed one cluster",
    LEFTOVER_DATA: "the data of an earlier run is still there",
}
"""The names of the causes for people. Other causes have the name of their kind."""


def sentence_about(cause: str) -> str:
    """The sentence for a cause without any evidence beyond its violation. It may be empty."""
    title = TITLES.get(cause, "")
    return title and f"{title[0].upper()}{title[1:]}."


ADVICE = {
    UNREPLICATED: "Check that the answer waits until a majority has stored this very entry.",
    NOT_ON_DISK: "Check that nodes confirm only synced entries, and that answers wait for this.",
}
"""What to check in the code, once a search has tested the cause. A guess gets no advice."""

UNKNOWN = "The cause is unknown."
"""This precedes facts that explain nothing."""

PERHAPS = "perhaps "
"""The prefix of the ids that :func:`is_vague` recognises."""


def is_vague(cause: str) -> bool:
    """Whether an id only names the crash after which a search has seen a violation."""
    return cause.startswith(PERHAPS)


LOSE_DATA = frozenset({UNREPLICATED, NOT_ON_DISK, LOST_DISK})
"""The causes that explain lost data, even if no run with this cause has shown a loss."""

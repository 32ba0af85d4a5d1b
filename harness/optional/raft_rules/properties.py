"""The rules: properties of Raft and of storage that every correct node has.

A new rule needs a short trace in ``tests/unit/checker/raft/test_rules.py``.
``tests/property/test_diagnosis.py`` checks that correct nodes break no rule.
"""

from __future__ import annotations

from enum import Enum, unique

from harness.core import findings
from harness.core.findings import LEADER_WITHOUT_A_MAJORITY as NO_MAJORITY
from harness.core.findings import TERM_WENT_BACK, VOTE_CHANGED
from harness.core.results import causes
from harness.core.results.causes import (
    LOGS_DIVERGE,
    NO_COMMIT,
    NO_LEADER,
    NOT_ON_DISK,
    STUCK_FOLLOWER,
)

_STATES, _VOTERS = findings.DIFFERENT_STATES_AT_ONE_INDEX, findings.DIFFERENT_VOTERS_AT_ONE_INDEX


@unique
class Rule(Enum):
    """A property. It does not describe a defect, because many defects break the same property.

    Attributes:
        cause: the id of the cause (:mod:`harness.core.results.causes`). Several rules can share it.
        text: the property, as a sentence.
    """

    def __init__(self, cause: str, text: str) -> None:
        self.cause = cause
        self.text = text

    @property
    def id(self) -> str:
        """The name of the rule in reports."""
        return self.name.lower().replace("_", "-")

    # elections.py
    ONE_VOTE = VOTE_CHANGED, "A node must keep its vote until the term ends."
    VOTE_ON_REQUEST = VOTE_CHANGED, "A node may vote only for a candidate that asks in this term."
    SAVE_VOTE = VOTE_CHANGED, "A node must save its vote before it sends it."
    UP_TO_DATE = LOGS_DIVERGE, "A node must not vote for a candidate with an older log."
    TERM_GROWS = TERM_WENT_BACK, "The term of a node must never decrease."
    STEP_DOWN = NO_MAJORITY, "A leader must step down when it learns of a newer term."
    ELECTION_QUORUM = NO_MAJORITY, "A candidate needs the votes of a majority of the voters."
    ONE_LEADER = findings.TWO_LEADERS_IN_ONE_TERM, "A term may have only one leader."
    PRE_VOTE = findings.NO_PRE_VOTE, "A node must win a pre-vote before it starts an election."

    # leaders.py, wire.py
    APPEND_ONLY = LOGS_DIVERGE, "A leader must not overwrite its own entries."
    SEND_OWN_LOG = LOGS_DIVERGE, "A message must match the log and commit index of its sender."
    SEND_OWN_TERM = causes.CHANGED_MESSAGE, "A leader must send its own term."
    ECHO_ROUND = causes.OLD_LEADER, "An answer must name the round of heartbeats that it answers."
    INTACT_MESSAGE = causes.CHANGED_MESSAGE, "A message must arrive as it was sent."

    # commits.py
    COMMIT_GROWS = findings.COMMIT_INDEX_WENT_BACK, "A commit index may decrease only at a restart."
    COMMIT_OWN_TERM = LOGS_DIVERGE, "A leader may commit older entries only with one of its term."
    COMMIT_QUORUM = causes.UNREPLICATED, "A leader may commit only what a majority has confirmed."
    COMMIT_FIRST = causes.UNREPLICATED, "A leader must commit a write before it acknowledges it."

    # followers.py
    LOG_MATCHING = LOGS_DIVERGE, "Logs that share an entry must be identical up to this entry."
    COMMIT_MATCHED = LOGS_DIVERGE, "A follower may commit only what appends match and allow."
    CONFIRM_MATCHED = LOGS_DIVERGE, "A follower may confirm only entries that an append matched."
    CONFIRM_SAVED = NOT_ON_DISK, "A follower must sync entries before it confirms them."
    REPLACE_CONFLICTS = LOGS_DIVERGE, "A follower must replace entries that conflict."
    KEEP_MATCHED = LOGS_DIVERGE, "A follower must keep entries that agree with the leader's."
    ACCEPT_APPEND = STUCK_FOLLOWER, "A follower must accept an append that fits its log."
    REJECT_OLD_TERM = LOGS_DIVERGE, "A follower must reject entries from a deposed leader."

    # disks.py, exits.py
    NO_GAPS = NOT_ON_DISK, "The log on a disk must have no gaps."
    DURABLE_LOG = NOT_ON_DISK, "Saved entries and snapshots must survive a restart."
    DURABLE_TERM = TERM_WENT_BACK, "The term must survive a restart."
    DURABLE_VOTE = VOTE_CHANGED, "A saved vote must survive a restart."
    DURABLE_IDENTITY = NOT_ON_DISK, "A node must keep its identity as long as it has its data."
    NEW_IDENTITY = causes.LOST_DISK, "A node that lost its disk must rejoin as a new member."
    SAME_LOG = LOGS_DIVERGE, "A restart must not change entries, or bring removed ones back."
    SNAPSHOT_TERM = causes.BAD_SNAPSHOT, "A snapshot must have the term of its last entry."
    NEWEST_SNAPSHOT = causes.BAD_SNAPSHOT, "A node must keep and send its newest snapshot."
    RECOVER = causes.EXITS, "A server must start from what its writes and a crash leave on disk."
    KEEP_RUNNING = findings.SERVER_CRASHED, "A server must not end unless a fault ends it."

    # members.py
    ONE_CHANGE = causes.UNSAFE_CHANGE, "Only one change of one member may be uncommitted."
    CHANGE_OWN_TERM = causes.UNSAFE_CHANGE, "Members may change only after a commit in the term."
    CONFIG_INDEX = causes.UNSAFE_CHANGE, "A configuration must have the index of its own entry."
    LAST_CONFIG = _VOTERS, "A node must use the last configuration in its log or snapshot."

    # states.py
    APPLY_IN_ORDER = _STATES, "A node may apply only committed entries, and must never go back."
    SAME_STATE = _STATES, "The same entries must lead to the same state."
    SNAPSHOT_STATE = _STATES, "A snapshot must restore the state after its last entry."

    # reads.py
    READ_QUORUM = causes.OLD_LEADER, "A majority must confirm the leader after a read has begun."
    READ_OWN_TERM = causes.NEW_LEADER, "A leader may allow reads only after a commit in its term."
    FRESH_READ_INDEX = causes.OLD_READ_INDEX, "A read index must cover all commits before the read."
    AWAIT_READ_INDEX = causes.LAGGING_FOLLOWER, "A read must wait until its read index is applied."

    # requests.py, outcomes.py, log_order.py, commit_checks.py
    OWN_RESULT = causes.WRONG_ANSWER, "Each write must get the result of its own entry."
    FINAL_REFUSAL = causes.REFUSED_BUT_APPLIED, "A write that was refused must never be committed."
    APPLY_ONCE = causes.APPLIED_TWICE, "A request must take effect at most once."
    READ_APPLIED = causes.UNCOMMITTED_READ, "A read may return only committed and applied writes."
    RIGHT_RESULT = causes.WRONG_RESULT, "A result must follow from the entries before it."
    CHECK_CONFLICTS = causes.WRONG_RESULT, "A transaction must abort if what it read has changed."

    # stalled_elections.py
    CHECK_QUORUM = NO_LEADER, "A leader that hears from no majority must step down."
    STABLE_LEADER = NO_LEADER, "The leader of a healthy majority must remain the leader."
    RANDOM_TIMEOUTS = NO_LEADER, "Election time-outs must differ enough to end split votes."
    CAMPAIGN = NO_LEADER, "A node that can win must campaign until there is a leader."
    ELECT = NO_LEADER, "A healthy majority must elect a candidate with an up-to-date log."

    # stalled_followers.py
    DELIVER = STUCK_FOLLOWER, "Messages must arrive while the network works."
    ANSWER = STUCK_FOLLOWER, "A node must answer appends and requests for votes."
    HEARTBEATS = STUCK_FOLLOWER, "A leader must send heartbeats to every voter."
    CATCH_UP = STUCK_FOLLOWER, "A follower that answers must reach the leader's log and commits."

    # stalled_requests.py
    COMMIT = NO_COMMIT, "A leader must commit entries that a majority has on disk."
    APPLY = NO_COMMIT, "A node must apply committed entries."
    FIRST_ENTRY = NO_COMMIT, "A new leader must append an entry, because reads wait for its commit."
    SERVE_WRITES = NO_COMMIT, "A leader must append and answer writes."
    SERVE_READS = NO_COMMIT, "A leader must give followers its commit index as the read index."
    SERVE_CHANGES = NO_COMMIT, "A leader must accept a change of the members that nothing prevents."
    RELAY = STUCK_FOLLOWER, "A follower must pass requests to its leader, and results to clients."

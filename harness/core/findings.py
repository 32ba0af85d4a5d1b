"""Every kind of violation that a check can find, in one table.

An :class:`~harness.core.verdict.Anomaly` is one violation in one history, and its ``kind`` is the
``id`` of a :class:`ViolationKind`.

The id of a kind never changes, because suites use it to recognise a failure of an earlier suite.
Its other texts may change. A checker from a plug-in lists its own kinds in an attribute
``findings``.

Its ``description`` tells readers of the report what the system must do.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import IntEnum, StrEnum


class Severity(IntEnum):
    """How bad a violation is for the users' data. The lowest number is the most severe."""

    LOST = 0
    """Acknowledged data is gone."""
    DIFFERENT = 1
    """The final reads of the nodes differ."""
    WRONG = 2
    """Data was returned that had never been written, or that was duplicated."""
    OLD = 3
    """Old data was returned although newer data existed."""
    OTHER = 4
    """Everything else, such as a wrong order, no service, or a broken rule inside the nodes."""


class Family(StrEnum):
    """Kinds of violations among which chance and the workload choose, for one defect.

    :mod:`harness.core.results.likeness` says which family can follow from which.
    """

    LOST = "lost"
    DIFFERENT = "different"
    """The nodes still disagree at the end."""
    EXTRA = "extra"
    """Data that no client has written, or whose write was refused."""
    DOUBLED = "doubled"
    DIRTY = "dirty"
    """Transactions break read committed."""
    NO_SNAPSHOT = "no snapshot"
    """Transactions break snapshot isolation."""
    WRITE_SKEW = "write skew"
    """Transactions break only serializability."""
    READS = "old reads"
    """An answer is old, was undone, or fits no order of the calls."""
    LOCKS = "locks"
    TOTALS = "totals"
    NUMBERS = "ids and versions"
    DELIVERY = "delivery"
    """A queue or a log delivers the wrong records, or none."""
    MALFORMED = "malformed answers"
    NODE_LOGS = "logs of nodes"
    """The nodes break a rule of replication, which clients may not have seen yet."""
    APPLICATION = "rules of an application"
    OUTAGE = "outage"
    """Calls get no answer, although the servers run."""
    NO_START = "no start"
    CRASH = "crash"


UNKNOWN_HARM = "broke a promise"
"""The headline of a kind from a plug-in that states none."""
CONTRADICTORY = "gave contradictory answers"


@dataclass(frozen=True, slots=True)
class ViolationKind:
    """A kind of violation.

    Attributes:
        id: the name that is stored in results. It never changes.
        severity: how bad the violation is. The headline of a run is about the most severe one.
        headline: what the system did, as part of a run's headline. An example is ``lost data`` in
            ``redis lost data: …``.
        explanation: one sentence for a reader who does not know the name of the kind.
        title: the name for reports, if it differs from the id.
        family: kinds with the same family count as one failure when a run is repeated. By default,
            a kind is alone in its family.
    """

    id: str
    severity: Severity = Severity.OTHER
    headline: str = UNKNOWN_HARM
    explanation: str = ""
    title: str = ""
    family: str = ""

    def __str__(self) -> str:
        return self.title or self.id


Finding = ViolationKind
"""The name under which the templates of checkers and workloads import it."""

KINDS: dict[str, ViolationKind] = {}
"""Every known kind by its id."""


def register(kinds: Iterable[ViolationKind]) -> None:
    """Adds kinds to the table.

    Raises:
        ValueError: another kind has this id.
    """
    for kind in kinds:
        if KINDS.setdefault(kind.id, kind) != kind:
            raise ValueError(f"Two different findings have the id {kind.id!r}. Rename one of them.")


def kind_of(id: str) -> ViolationKind:
    """The kind with this id.

    An old result may have an id that no installed check knows. Then the kind has only the id.
    """
    return KINDS.get(id) or ViolationKind(id)


def family_of(kind: str) -> str:
    """The family of a kind of violation."""
    return kind_of(kind).family or kind


def _group(
    severity: Severity, family: str, headline: str, *rows: tuple[str, ...]
) -> tuple[str, ...]:
    """Registers kinds that have the same severity, family and headline. Returns their ids.

    Each row has the id and the explanation, and may have a title.
    """
    for id, explanation, *title in rows:
        register([ViolationKind(id, severity, headline, explanation, "".join(title), family)])
    return tuple(id for id, *_ in rows)


_ALONE = ""
"""Each kind of such a group is a family of its own."""

LOST_ELEMENT, LOST_WRITE, LOST_PART, LOST_ADDITION, LOST_MONEY = _group(
    Severity.LOST,
    Family.LOST,
    "lost data",
    ("lost element", "An acknowledged element is in none of the final reads."),
    ("lost write", "The final reads return a value that an acknowledged write had replaced."),
    ("lost part", "An unanswered transaction was read, but the final reads lack a part of it."),
    ("lost addition", "The final value of a counter is lower than its acknowledged additions."),
    ("lost money", "The final balances add up to less than the accounts began with."),
)
MISSING, DIVERGED = _group(
    Severity.DIFFERENT,
    Family.DIFFERENT,
    "holds different data on different nodes",
    ("missing at some nodes", "Some final reads return an acknowledged write, others do not."),
    ("diverged replicas", "Nodes return different values long after the last write."),
)
PHANTOM_ELEMENT, READ_UNWRITTEN, READ_FAILED_WRITE = _group(
    Severity.WRONG,
    Family.EXTRA,
    "returned data that should not be there",
    (
        "phantom element",
        "A read returned an element that had not been added, or whose addition had been refused.",
    ),
    ("read of a value never written", "A read returned a value that was never written."),
    ("read of a failed write", "A read returned a value whose write had been refused."),
)
(READ_FROM_THE_FUTURE,) = _group(
    Severity.WRONG,
    Family.READS,
    "returned data that should not be there",
    ("read from the future", "A read returned a value before its write had started."),
)
DIRTY_READ, VANISHED_ELEMENT = _group(
    Severity.WRONG,
    Family.READS,
    "returned data that is gone",
    ("dirty read", "A read returned a value whose write was never acknowledged and was undone."),
    ("vanished element", "A read returned an unanswered write, and a later read did not."),
)
VIOLATES_EVERY_LEVEL = frozenset(
    it.id
    for it in KINDS.values()
    if it.severity is Severity.LOST or it.id in (DIRTY_READ, VANISHED_ELEMENT)
)
"""The ids of findings that no consistency level allows, if the final reads prove them."""
BROKEN_INVARIANT, UNLIKE_THE_MODEL, WRONG_ALONE = _group(
    Severity.WRONG,
    Family.APPLICATION,
    "broke its rules",
    ("broken invariant", "An invariant of the application does not hold for an answer."),
    ("unlike the model", "No order of the calls gives these answers in the application's model."),
    ("wrong with one client", "An application breaks a rule without concurrency or faults."),
)
(BROKEN_RULE,) = _group(
    Severity.OLD,  # As with old data, an overloaded machine can be the reason.
    Family.APPLICATION,
    "broke its rules",
    ("broken eventual rule", "A rule of the application does not hold after the recovery."),
)
SURPLUS, TOO_MANY_INCREMENTS = _group(
    Severity.WRONG,
    Family.DOUBLED,
    "counted more than was added",
    ("surplus", "A counter is higher than all additions that can have taken effect."),
    ("read of increments never made", "A counter is higher than all additions together."),
)
DUPLICATE_ELEMENT, DUPLICATE = _group(
    Severity.WRONG,
    Family.DOUBLED,
    "did one thing twice",
    ("duplicate element", "An element that was added once appears twice."),
    ("duplicate", "An element appears more often than it was added."),
)
(DELIVERED_TWICE,) = _group(
    Severity.WRONG,
    Family.DELIVERY,
    "did one thing twice",
    ("delivered twice", "More dequeues returned an element than there were enqueues of it."),
)
WRONG_BALANCES, TOTAL_CHANGED, NEGATIVE_BALANCE = _group(
    Severity.WRONG,
    Family.TOTALS,
    "has wrong balances",
    ("wrong balances", "The final balances do not follow from the acknowledged transfers."),
    ("total changed", "The total of all accounts changed, although money only moves between them."),
    ("negative balance", "An account had less than nothing."),
)
(ID_GIVEN_TWICE,) = _group(
    Severity.WRONG,
    Family.NUMBERS,
    "gave out one id twice",
    ("id given twice", "Two clients received the same id."),
)
# The second id is used by the explanation of a lock that is not linearizable, the first one by the
# check of the lock workload.
TWO_HOLDERS, TWO_HOLDERS_OF_ONE_LOCK = _group(
    Severity.WRONG,
    Family.LOCKS,
    "gave one lock to two clients at once",
    ("two holders", "Two clients held the lock at the same time."),
    ("two holders of one lock", "Two clients held the lock at the same time."),
)
(TOKEN_GIVEN_TWICE,) = _group(
    Severity.WRONG,
    Family.LOCKS,
    "gave out one lock token twice",
    ("token given twice", "Two clients received the same fencing token."),
)
(SUM_RETURNED_TWICE,) = _group(
    Severity.WRONG,
    Family.NUMBERS,
    "counted two increments as one",
    ("sum returned twice", "Two increments of a counter returned the same number."),
)
(OUTDATED_VERSION_ACCEPTED,) = _group(
    Severity.WRONG,
    Family.NUMBERS,
    "ignored the condition of a write",
    ("outdated version accepted", "A write succeeded that required a version which was replaced."),
)
(ONE_VERSION_REPLACED_TWICE,) = _group(
    Severity.WRONG,
    Family.NUMBERS,
    "accepted two writes on one version",
    (
        "one version replaced twice",
        "Two writes succeeded that required the same version of an object.",
    ),
)
STALE_READ, COUNTER_GOING_BACK, MISSED_ELEMENT = _group(
    Severity.OLD,
    Family.READS,
    "returned old data",
    ("stale read", "A read lacks a write that had been acknowledged before the read began."),
    ("counter going back", "A read of a counter returned less than an earlier read."),
    ("missed element", "A dequeue found the queue empty while it held an element."),
)
(NO_PROGRESS_AFTER_THE_HEAL,) = _group(
    Severity.OTHER,
    Family.OUTAGE,
    "did not recover",
    (
        "no progress after the heal",
        "The cluster did not serve as before after the faults.",
    ),
)
(LOST_CHANGE,) = _group(
    Severity.OTHER,
    _ALONE,
    "lost a change of its members",
    ("lost change of members", "A later leader lacks an acknowledged addition or removal."),
)
(DOES_NOT_START_AGAIN,) = _group(
    Severity.OTHER,
    Family.NO_START,
    "did not recover",
    ("does not start again", "A server exits at every start."),
)
(SERVER_CRASHED,) = _group(
    Severity.OTHER,
    Family.CRASH,
    "lost a server",
    ("server crashed", "A server ended, and no fault had ended it or given it a reason to exit."),
)
(FAILED_ASSERTION,) = _group(
    Severity.OTHER,
    _ALONE,
    "broke its own assertion",
    ("failed assertion", "A server reported a false invariant, or reached unreachable code."),
)
(DETECTED_BUG,) = _group(
    Severity.OTHER,
    _ALONE,
    "has a bug that a detector reported",
    ("detected bug", "A race detector, a sanitizer or Valgrind reported a bug in a server."),
)
NO_SERVICE, NO_SERVICE_AT_A_NODE = _group(
    Severity.OTHER,
    Family.OUTAGE,
    "stopped serving",
    ("no service", "A connected majority served no write, or no read, for too long."),
    (
        "no service at a node",
        "A node was running and connected, but served no writes or no reads for too long.",
    ),
)
(ANSWERED_ALONE,) = _group(
    Severity.OTHER,
    Family.READS,
    "answered without a majority",
    (
        "answered alone",
        "A node served an operation while it had no path to a majority.",
        "served without a majority",
    ),
)
(ACKNOWLEDGED_TOO_EARLY,) = _group(
    Severity.OTHER,
    Family.NODE_LOGS,
    "put acknowledged data at risk",
    ("acknowledged before a majority had it", "The crash of a minority can lose the write."),
)
(
    LEADER_WITHOUT_A_MAJORITY,
    LEADER_LACKS_A_COMMITTED_ENTRY,
    COMMITTED_ENTRY_CHANGED,
    COMMITTED_ENTRY_WAS_DROPPED,
    DIFFERENT_STATES_AT_ONE_INDEX,
    LOGS_DO_NOT_MATCH,
    TERM_WENT_BACK,
    VOTE_CHANGED,
    TWO_LEADERS_IN_ONE_TERM,
    TWO_WRITES_IN_ONE_PLACE,
) = _group(
    Severity.OTHER,
    Family.NODE_LOGS,
    "put its data at risk",
    ("a leader without a majority", "A node became leader without the votes of a majority."),
    ("a leader lacks a committed entry", "The log of a new leader lacks a committed entry."),
    ("a committed entry changed", "Two nodes committed different entries at the same index."),
    ("a committed entry was dropped", "A node removed a committed entry from its log."),
    (
        "different states at one index",
        "Two nodes applied the same entries but have different states.",
    ),
    ("logs do not match", "Two logs share an entry but differ in an earlier one."),
    ("the term went back", "The term of a node is lower than it was before."),
    ("the vote changed", "A node voted for two candidates in one term."),
    ("two leaders in one term", "Two nodes were leader in the same term."),
    ("two writes in one place", "Two acknowledged writes have the same log index."),
)
(
    COMMIT_BEYOND_THE_LOG,
    COMMITTED_ENTRY_FORGOTTEN,
    DIFFERENT_VOTERS_AT_ONE_INDEX,
    FINAL_STATES_DIFFER,
    COMMIT_INDEX_WENT_BACK,
    STATE_WENT_BACK,
) = _group(
    Severity.OTHER,
    Family.NODE_LOGS,
    "put its data at risk",
    ("a commit beyond the log", "A node committed an entry that its log does not have."),
    ("a committed entry forgotten", "A node restarted without an entry that it had committed."),
    ("different voters at one index", "Two nodes have different voters after the same entry."),
    ("final states differ", "The nodes ended at the same index with different states."),
    ("the commit index went back", "The commit index of a node is lower than it was before."),
    ("the state went back", "A node applied an earlier index than before."),
)
(NO_PRE_VOTE,) = _group(
    Severity.OTHER,
    _ALONE,
    "put its leader at risk",
    (
        "terms that nobody consented to",
        "A node started an election without a successful pre-vote.",
        "term without a pre-vote",
    ),
)
(
    WRONG_CAS_REFUSAL,
    WRONG_CAS_SUCCESS,
    CONTRADICTORY_ORDERS,
    CONTRADICTORY_READS,
    ELEMENTS_OUT_OF_ORDER,
    ORDER_AGAINST_TIME,
    ORDER_THAT_DIFFERS,
    READS_THAT_DISAGREE,
    IMPOSSIBLE_TRANSACTION,
) = _group(
    Severity.OTHER,
    Family.READS,
    CONTRADICTORY,
    (
        "cas refused although the value matched",
        "The expected value was there, but the call was refused.",
    ),
    ("cas that succeeded on a value it could not see", "The expected value was not there."),
    ("contradictory orders", "Two reads return the same elements in different orders."),
    ("contradictory reads", "No order of the operations explains all reads."),
    ("elements out of order", "A read returned an element but lacks one that was added before it."),
    (
        "order against time",
        "A list has an element before another that was there first.",
        "order contradicts real time",
    ),
    (
        "order that differs",
        "Two reads return the same elements in different orders.",
        "orders differ",
    ),
    ("reads that disagree", "Each of two reads lacks an element that the other one returned."),
    ("transaction without a place in any order", "No order of the transactions explains this one."),
)
(DEQUEUED_OUT_OF_ORDER,) = _group(
    Severity.OTHER,
    Family.DELIVERY,
    "delivered elements in the wrong order",
    ("dequeued out of order", "A queue returned an element before an older one."),
)
LOCK_GIVEN_OUT_OF_TURN, LOCK_LOST, RELEASE_WITHOUT_LOCK, TOKEN_WENT_BACK = _group(
    Severity.OTHER,
    Family.LOCKS,
    "mishandled a lock",
    ("lock given out of turn", "A client received a lock that was not free."),
    ("lock lost", "A client had not released the lock, but no longer held it."),
    ("release of a lock that was not held", "A client released a lock that it did not hold."),
    ("token went back", "A fencing token is lower than an earlier one."),
)
NOT_A_NUMBER, WRONG_ECHO = _group(
    Severity.OTHER,
    Family.MALFORMED,
    "gave an impossible answer",
    ("not a number", "A counter returned a value that is not a whole number."),
    ("wrong echo", "The answer differs from what was sent."),
)
WRONG_ORDER_HINT, VERSION_WENT_BACK, ONE_VERSION_OF_TWO_VALUES = _group(
    Severity.OTHER,
    Family.NUMBERS,
    "returned contradictory versions",
    (
        "wrong order hint",
        "The revision in an answer contradicts real time.",
        "revision out of order",
    ),
    ("version went back", "The version of an object is lower than one that was returned earlier."),
    ("one version of two values", "Two different values of an object have the same version."),
)
(IMPOSSIBLE_ANSWER,) = _group(
    Severity.WRONG,
    Family.MALFORMED,
    "gave an impossible answer",
    ("impossible answer", "A key had two rows, a value or a count was wrong, or a table was gone."),
)
LOST_RECORD, TORN_TRANSACTION, LOST_COMMIT = _group(
    Severity.LOST,
    Family.LOST,
    "lost data",
    ("lost record", "A record was acknowledged or delivered, and polls no longer return it."),
    ("torn transaction", "Only some of the records of a transaction are in the logs."),
    ("lost offset commit", "The final committed offset is lower than the last acknowledged one."),
)
(
    OFFSET_CONFLICT,
    DUPLICATE_RECORD,
    ABORTED_RECORD,
    UNSENT_RECORD,
    UNCOMMITTED_RECORD,
    CIRCULAR_POLLS,
    UNCOMMITTED_OFFSET,
) = _group(
    Severity.WRONG,
    Family.DELIVERY,
    "returned data that should not be there",
    ("two values at one offset", "Clients disagree about the record at an offset of a log."),
    ("duplicate record", "A value that was sent once is at two offsets."),
    ("aborted record", "A consumer got a record whose send had failed or was aborted."),
    ("unsent record", "A consumer got a value that no client had sent to this log."),
    ("uncommitted record", "A transaction polled its own record before it committed."),
    ("circular polls", "Transactions polled each other's records."),
    ("uncommitted offset", "A committed offset is higher than all commits."),
)
SKIPPED_RECORD, POLL_WENT_BACK, REORDERED_SENDS = _group(
    Severity.OTHER,
    Family.DELIVERY,
    "broke the order of a log",
    ("skipped record", "A poll left out a record and returned a later one."),
    ("poll went back", "A poll returned an offset that its consumer had passed."),
    ("reordered sends", "The later of two successive sends has the lower offset."),
)
STUCK_CONSUMER, UNDELIVERED_RECORD = _group(
    Severity.OTHER,
    Family.DELIVERY,
    "did not deliver records",
    ("stuck consumer", "Without a fault, polls kept returning nothing although there was more."),
    ("undelivered record", "No member of the consumer group got a record in time."),
)
# Anomalies of transactions have the names that Elle and Adya use.
GARBAGE_READ, G1A, DIRTY_UPDATE = _group(
    Severity.WRONG,
    Family.EXTRA,
    "returned data that should not be there",
    ("garbage-read", "A transaction read a value that was never written.", "garbage read"),
    ("G1a", "A transaction read a write of an aborted transaction.", "aborted read"),
    ("dirty-update", "A transaction committed on top of an aborted write.", "dirty update"),
)
(DUPLICATE_ELEMENTS,) = _group(
    Severity.WRONG,
    Family.DOUBLED,
    "returned data that should not be there",
    ("duplicate-elements", "A list has an element twice.", "duplicated element"),
)
G1B, FUTURE_READ = _group(
    Severity.WRONG,
    Family.DIRTY,
    "returned data that should not be there",
    ("G1b", "A transaction read a state in the middle of another one.", "intermediate read"),
    ("future-read", "A transaction read a value that it wrote only later.", "future read"),
)
(PREDICATE_MISMATCH,) = _group(
    Severity.WRONG,
    Family.MALFORMED,
    "returned data that should not be there",
    ("predicate-mismatch", "A query returned a row that does not match.", "wrong row"),
)
INCOMPATIBLE_ORDER, OWN_ORDER = _group(
    Severity.OTHER,
    Family.DIRTY,
    "let transactions interfere",
    (
        "incompatible-order",
        "Of two reads of a list, neither is the beginning of the other.",
        "incompatible order",
    ),
    ("own-order", "The appends of one transaction are not in its order.", "reordered append"),
)
INTERNAL, LOST_UPDATE = _group(
    Severity.OTHER,
    Family.NO_SNAPSHOT,
    "let transactions interfere",
    (
        "internal",
        "A transaction made a non-repeatable read, or did not read its own write.",
        "inconsistent read",
    ),
    (
        "lost-update",
        "Two transactions read the same version of a key, and both changed it.",
        "lost update",
    ),
)
PREDICATE_READ_MISS, MISSED_WRITE = _group(
    Severity.OTHER,
    Family.READS,
    "let transactions interfere",
    ("predicate-read-miss", "A query lacks a row that matched all the time.", "missing row"),
    (
        "missed-write",
        "A transaction missed a write although it depends on the writer.",
        "missed write",
    ),
)
_CYCLES = {
    Family.DIRTY: (
        ("G0", "Transactions overwrote each other's writes in a circle", "dirty write"),
        ("G1c", "Transactions saw each other's writes in a circle", "circular read"),
    ),
    Family.NO_SNAPSHOT: (
        (
            "G-single-item",
            "A transaction missed a write that must have come before it",
            "read skew",
        ),
        ("G-nonadjacent-item", "Transactions saw the same writes in different orders", "long fork"),
        ("G-single", "A query missed a row that must have been there before it", "phantom read"),
        ("G-nonadjacent", "Queries saw the same writes in different orders", "phantom long fork"),
    ),
    Family.WRITE_SKEW: (
        (
            "G2-item",
            "Transactions missed each other's writes, so none can be the first",
            "write skew",
        ),
        (
            "G2",
            "Transactions missed each other's rows, so none can be the first",
            "phantom write skew",
        ),
    ),
}
for _family, _cycles in _CYCLES.items():
    _group(
        Severity.OTHER,
        _family,
        "let transactions interfere",
        *((id, f"{explanation}.", title) for id, explanation, title in _cycles),
    )
    _group(
        Severity.OTHER,
        Family.READS,
        "let transactions interfere",
        *(
            (
                f"{id}-{suffix}",
                f"{explanation}, given {order}.",
                f"{title.replace('read skew', 'stale read')} against {short}",
            )
            for id, explanation, title in _cycles
            for suffix, order, short in (
                ("process", "the order of each client's calls", "session order"),
                ("realtime", "the times of the calls", "real time"),
            )
        ),
    )
INVENTED = frozenset({READ_UNWRITTEN, READ_FAILED_WRITE, DUPLICATE})
"""The ids of kinds about data that no operation wrote. No consistency level allows them."""
BUILT_IN = frozenset(KINDS)
"""The ids of the kinds that do not come from a plug-in."""

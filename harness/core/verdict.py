"""Verdicts of checks, the violations that they found, and exit codes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields
from enum import Enum, StrEnum
from functools import total_ordering

from harness.core.findings import kind_of
from harness.core.history.sequences import SequenceView
from harness.core.transactions import Dependency, ShownTransaction
from harness.core.values import Value


@total_ordering
class Verdict(Enum):
    """The result of a check. Of several verdicts the worst one counts.

    The order is VALID < UNKNOWN < INVALID.
    """

    VALID = "valid"
    UNKNOWN = "unknown"
    INVALID = "invalid"

    def __lt__(self, other: object) -> bool:
        if not isinstance(other, Verdict):
            return NotImplemented
        order = (Verdict.VALID, Verdict.UNKNOWN, Verdict.INVALID)
        return order.index(self) < order.index(other)


def worst(verdicts: Iterable[Verdict]) -> Verdict:
    """The worst verdict. VALID if there are none."""
    return max(verdicts, default=Verdict.VALID)


@dataclass(frozen=True, slots=True)
class LaneSegment:
    """A period of time, and the possible values of a key during it.

    ``values`` are texts for the report, such as ``nil`` or ``3``. There are several values if more
    than one order of the operations is legal, for example because a write was in progress.
    """

    start: int
    end: int | None
    values: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Moment:
    """The node and the time of an event. The time is in run nanoseconds."""

    node: str
    at_ns: int


@dataclass(frozen=True, slots=True)
class Disk:
    """What a node had on disk at the index of a certain log entry.

    ``holds`` is whether the node had this entry. ``words`` describes what it had: this entry, an
    entry of another term, or nothing.
    """

    node: str
    holds: bool
    words: str


@dataclass(frozen=True, slots=True)
class Played:
    """What happened when the harness played the SQL script of an anomaly on the database.

    ``repeated`` is None if the script could not be played to a result. ``bystander`` is the index
    of a transaction outside the proof, if the anomaly repeated only with its writes.
    """

    repeated: bool | None
    sentence: str
    bystander: int | None = None

    @classmethod
    def impossible(cls, why: str) -> Played:
        """The result for a script that could not be played."""
        first_line = why.partition("\n")[0].rstrip(".")
        return cls(None, f"The harness could not play the script: {first_line}.")


@dataclass(frozen=True, slots=True)
class Anomaly:
    """One violation.

    Attributes:
        kind: the id of a kind of violation (:mod:`harness.core.findings`), such as ``stale read``.
        sentence: explains it to a reader who does not know the run.
        operations: event indices of the operations that prove it, in order of their calls.
        culprit: the event index of the operation that cannot be linearized.
        steps: one sentence for each operation. The last one is about the culprit.
        legal: what the culprit could have returned instead.
        lane: the possible values of the key over time.
        key: the key on which it happened.
        at_ns: when the violation was first visible.
        moments: when and where each step happened, if the steps are events of nodes.
        disks: what each node had on disk at ``at_ns``, if the violation concerns a log entry.
        transactions: the transactions of the proof, if an isolation level is violated.
        cycle: the dependencies between these transactions, in the order of the cycle. Empty if the
            proof needs no cycle.
        played: whether the database repeated it. None if the harness did not try.
        nodes: the nodes whose behaviour is the violation. Empty if it concerns no certain nodes.
        unserved: ``read`` or ``write``, if the violation is that such calls were not served.
        sequence: what the clients saw of a log or of a stream of events.
        detail: what tells it from other violations of its kind: the name of the broken rule, or the
            message with which a server has exited, as it is quoted.
        message: what a dead server is known by: its whole message, or else its fatal signal.
        place: where in the source the server has crashed, if its log has a stack.
        items: the values that it is about, such as the id of a lost order.
    """

    kind: str
    sentence: str
    operations: tuple[int, ...] = ()
    culprit: int | None = None
    steps: tuple[str, ...] = ()
    legal: tuple[str, ...] = ()
    lane: tuple[LaneSegment, ...] = ()
    key: Value = None
    at_ns: int | None = None
    moments: tuple[Moment, ...] = ()
    disks: tuple[Disk, ...] = ()
    transactions: tuple[ShownTransaction, ...] = ()
    cycle: tuple[Dependency, ...] = ()
    played: Played | None = None
    nodes: tuple[str, ...] = ()
    unserved: str = ""
    sequence: SequenceView | None = None
    detail: str = ""
    message: str = ""
    place: str = ""
    items: tuple[Value, ...] = field(default=(), kw_only=True)


class Sign(StrEnum):
    """The kinds of doubts. Ids contain the values, so they must never change."""

    NO_FAILOVER = "no failover in time"
    NO_TAKEOVER = "a majority did not take over"
    NEEDS_RESTART = "a node needed a restart after a disk error"
    UNREAD_KEY = "a key cannot be read"
    REFUSED_KEY = "a key takes no write"
    NO_WRITE = "no write succeeded"
    OUTAGE = "an outage may have another reason"
    EXIT = "a server exited"
    PANIC = "a server logged a panic"
    CRASH_STATE = "a crash state has no verdict"
    NO_VERDICT = "a check has no verdict"
    FEW_COPIES = "a write had too few synced copies"


@dataclass(frozen=True, slots=True)
class Doubt:
    """A sign of a defect that falls short of a proof. A run with an open one does not pass.

    Attributes:
        sentence: what was seen.
        next_step: a sentence that says how to settle it.
        key, operation, nodes: what it is about. ``operation`` is an event index.
        detail: what tells it from other doubts of its kind, such as a server's message.
        id: the same for other seeds. The triage sets it.
        accepted: the user's reason, if the doubt is accepted.
        is_question: whether the system has not shown what it owes, so that the user must state
            what it promises.
        answers: for a question, each possible answer and its line of ``harness.toml``.
    """

    kind: Sign
    sentence: str
    next_step: str
    key: Value = None
    operation: int | None = None
    nodes: tuple[str, ...] = ()
    detail: str = ""
    id: str = ""
    accepted: str = ""
    is_question: bool = False
    answers: tuple[tuple[str, str], ...] = field(default=(), repr=False)

    def __str__(self) -> str:
        return f"{self.sentence} {self.next_step}".rstrip()


LINEARIZABLE = "linearizable"

LEVELS: Mapping[str, str] = {
    LINEARIZABLE: "every operation takes effect at an instant between its call and its return",
    "ordered-sequential": "all clients see the writes in the order in which they were made, and "
    "their own operations in order; a read may be old",
    "sequential": "all clients see one order of the writes, and their own operations in order",
    "read-your-writes": "a client's reads see its own earlier writes, or later ones",
    "monotonic-reads": "what a client reads is never older than what it read before",
    "writes-follow-reads": "a client's write comes after what the client had read",
    "monotonic-writes": "a client's writes take effect in their order",
}
"""Consistency levels, and what each promises.

The first three levels are ordered from strong to weak, and each of them implies all levels after
it. The last four levels are the session guarantees (Terry et al. 1994). Here, they are about
each key, and every one includes ``monotonic-writes``.
"""

READ_AFTER_WRITE, EVENTUAL, AT_LEAST_ONCE = "read-after-write", "eventual", "at-least-once"
OBJECT_PROMISES: Mapping[str, str] = {
    **LEVELS,
    READ_AFTER_WRITE: "a read reflects each write that was acknowledged before it began",
    EVENTUAL: "after the last write all replicas come to agree, and nothing is lost",
    AT_LEAST_ONCE: "a queue delivers each acknowledged element once or more, and invents none",
}
"""What a system without transactions can promise. The last three promise no common order."""
FRESH_READS = LINEARIZABLE, READ_AFTER_WRITE, AT_LEAST_ONCE
"""The promises under which no read may lack an acknowledged write."""

IDLE = "idle"
"""A figure that is true if a check had nothing to judge."""
UNJUDGED = "unjudged"
"""A figure that says why a check could not judge, for a reason outside the system.

It makes the run inconclusive.
"""
REMARK = "remark"
"""A figure with a sentence that the verdict shows, although it is about no violation."""
TAKEN_OVER = "taken_over_ns"
"""A figure with the time at which fresh clients first replaced the usual ones."""


@dataclass(frozen=True, slots=True)
class Strength:
    """The consistency levels that a history satisfies although it is not linearizable.

    The sequential levels are about all keys together, and the session guarantees about each key.
    For transactions, these are the isolation levels of the whole history, and UNKNOWN means that no
    violation was found.

    Attributes:
        levels: whether the history satisfies each weaker level. UNKNOWN means that the search
            reached a limit.
        sentence: the strongest level that the history satisfies, in words.
        anomaly: the smallest counterexample to the next stronger level.
    """

    levels: Mapping[str, Verdict]
    sentence: str
    anomaly: Anomaly | None = None


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of one check.

    Attributes:
        reason: a sentence that says what was checked, what was found, or which limit was reached.
            Every result has one, whatever its verdict.
        figures: counts and times (``*_ms``) for programs.
        limit: the limit that ended the check.
        strength: the weaker consistency levels that the history satisfies. Set only if the history
            is not linearizable, or consists of transactions.
        description: what the check expects of the system.
        doubts: the signs of a defect that the check could not prove.
    """

    checker: str
    verdict: Verdict
    reason: str
    anomalies: tuple[Anomaly, ...] = ()
    figures: Mapping[str, Value] = field(default_factory=dict)
    limit: str | None = None
    strength: Strength | None = None
    description: str = field(default="", kw_only=True)
    doubts: tuple[Doubt, ...] = field(default=(), kw_only=True)

    @property
    def word(self) -> str:
        """The verdict as reports show it: :data:`IDLE` for a pass that rests on nothing."""
        idle = self.verdict is Verdict.VALID and self.figures.get(IDLE)
        return IDLE if idle else self.verdict.value


def plain_result(result: CheckResult) -> CheckResult:
    """A result without the fields of its subclass, such as an order as long as the history."""
    return CheckResult(**{it.name: getattr(result, it.name) for it in fields(CheckResult)})


REPAIRS = "repairs"
"""The check that has the failed starts after which the run continued, and its figure for them."""
CRASHES = "crashes"
"""The name of the check for servers that end although the harness did not end them."""
LIVENESS, OUTAGES = "liveness", "outages"

REPEATED = "repeated"
"""The key in a result's figures for pairs of log positions that contain the same request."""


def gravity(kind: str) -> int:
    """The severity of a kind of violation. 0 is the most severe."""
    return kind_of(kind).severity


def gravest(results: Iterable[CheckResult]) -> tuple[CheckResult, Anomaly] | None:
    """The most severe violation, which is the headline of a run. None if there is none.

    Among equally severe violations, those that are proven by operations are preferred.
    """

    def rank(violation: tuple[CheckResult, Anomaly]) -> tuple[int, bool]:
        _, anomaly = violation
        return gravity(anomaly.kind), not anomaly.operations

    violations = [(result, anomaly) for result in results for anomaly in result.anomalies]
    return min(violations, key=rank, default=None)


class ExitCode(int, Enum):
    """Exit codes of the process (docs/verdicts.md)."""

    VALID = 0
    VIOLATION = 1
    USAGE = 2
    UNKNOWN = 3
    INADEQUATE = 4
    ENVIRONMENT = 5
    INTERNAL = 70
    INTERRUPTED = 130


_SEVERITY = (
    ExitCode.VALID,
    ExitCode.UNKNOWN,
    ExitCode.INADEQUATE,
    ExitCode.ENVIRONMENT,
    ExitCode.INTERNAL,
    ExitCode.USAGE,
    ExitCode.INTERRUPTED,
    ExitCode.VIOLATION,
)


def severity(code: ExitCode) -> int:
    """Ranks an exit code: 0 for a run that passed, and the greatest number for a violation."""
    return _SEVERITY.index(code)


def worst_exit(codes: Iterable[ExitCode]) -> ExitCode:
    """The most severe of the exit codes of several runs; VALID if there are none."""
    return max(codes, key=severity, default=ExitCode.VALID)

"""What the engine sees of a system besides its history. A run stores these in ``events.jsonl``.

They are facts, which the checks judge later. Times are in run nanoseconds.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, TypeAlias, TypeVar

from harness.core.cluster.services import Service
from harness.core.faults import Proof
from harness.core.server_assertions import AssertionsSeen
from harness.core.units import SECOND
from harness.core.values import Value
from harness.core.verdict import CheckResult

T = TypeVar("T")
Shortage: TypeAlias = Literal["", "memory", "space"]

LATE_EXIT_NS = 5 * SECOND
"""How long after a fault a real server may still fail because of an error that it caused."""
RECENT_S = 3.0
"""Stuck clients give a new sign within this time, plus the time limit of a call."""


@dataclass(frozen=True, slots=True)
class Overload:
    """A period in which this machine was so busy that a correct server may not have answered."""

    since_ns: int
    until_ns: int


@dataclass(frozen=True, slots=True)
class Setting:
    """What is known about a server at the time of its exit.

    Attributes:
        was_hit: whether a fault has given it a reason to exit.
        only_refused_writes: whether these faults have only made writes fail, and changed no data.
        lost_service: whether a fault has disturbed another service in the last 30 s, or 5 s if
            the server has replicas.
        misses_peer: whether another server is starting or kept from it, and it is started again
            without an operator. The checks withdraw this if the server has never returned.
        stays_up: whether the target promises that its servers never exit.
        may_be_job: whether it may be a program that ends when its work is done.
        was_disturbed: whether any fault was in force in the last 30 s.
        may_be_cut_off: whether a fault has just done more than end this server or a minority.
        is_doubtful: whether a supervisor may have ended it, or it has served nothing since its
            last start.
        shortage: what this machine has run out of. For ``memory``, the kernel had just killed a
            process.
    """

    was_hit: bool = False
    only_refused_writes: bool = False
    lost_service: bool = False
    stays_up: bool = False
    may_be_job: bool = False
    was_disturbed: bool = False
    may_be_cut_off: bool = False
    is_doubtful: bool = False
    shortage: Shortage = ""
    misses_peer: bool = False


@dataclass(frozen=True, slots=True)
class Ended:
    """The end of a node's server, and the end of what it had logged."""

    node: str
    at_ns: int
    lines: tuple[str, ...] = ()
    exit_code: int | None = None


@dataclass(frozen=True, slots=True)
class ServerExit:
    """The end of a server that the harness did not ask for. A later event can add its ``reason``.

    Attributes:
        number: its place among the exits of the run.
        reason: why the server has ended, according to its supervisor or its exit code.
        hit_by: the faults that have given it a reason to exit.
        follows: the fault that took another service away from it, if that explains the exit.
    """

    number: int
    ended: Ended
    setting: Setting
    reason: str = ""
    hit_by: tuple[str, ...] = ()
    follows: str = ""


@dataclass(frozen=True, slots=True)
class Repair:
    """A start at ``began_ns`` that has ``failed`` for an accepted reason, and its last repair."""

    failed: Ended
    symptom: str
    began_ns: int
    tried_ns: int
    words: str


@dataclass(frozen=True, slots=True)
class Recovery:
    """The wait for the cluster after the load.

    Attributes:
        limit_s: the time that the cluster has had, after ``waited_s``.
        waited_s: how long a walk had already waited for the healed cluster.
        error: why the cluster is not ready. Empty if it is.
        nodes, unserved: the nodes and the kind of call that the error is about, if they are known.
        obstacle: what else than the system can explain the error, as a clause.
        gone: the first server that did not run.
        failed_start: a server that has exited when it was started again.
        dead_ns: since when that server has not served.
    """

    since_ns: int
    until_ns: int
    limit_s: float
    waited_s: float = 0.0
    error: str = ""
    nodes: tuple[str, ...] = ()
    unserved: str = ""
    obstacle: str = ""
    gone: Ended | None = None
    failed_start: Ended | None = None
    dead_ns: int = 0


@dataclass(frozen=True, slots=True)
class FinalReadsEnded:
    """The final reads are over. ``gave_up`` if they still waited for data that may be late."""

    since_ns: int
    until_ns: int
    gave_up: bool


@dataclass(frozen=True, slots=True)
class Probe:
    """Calls after the final reads, which are not in the history.

    Attributes:
        kind: ``read``, ``write``, or the name of another kind of call or of an operator's method.
        errors: the last error at each node. Empty if the calls were served in the end.
        key: that of the calls, if they had to work for a certain one.
        is_request: whether ``kind`` is an operator's method.
        obstacle: what else than the system can explain the errors, as a clause.
    """

    kind: str
    since_ns: int
    until_ns: int
    errors: Mapping[str, str] = field(default_factory=dict)
    key: Value = None
    is_request: bool = False
    obstacle: str = ""


@dataclass(frozen=True, slots=True)
class Damage:
    """Data that a fault has damaged, and that the harness could not repair."""

    fault: str
    since_ns: int
    nodes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class StuckClient:
    """A period in which a client was blocked, and not by waiting for an answer."""

    since_ns: int
    until_ns: int
    words: str


@dataclass(frozen=True, slots=True)
class Excuse:
    """A period in which only the clients can explain that a kind of call was not served.

    ``node`` is None for all nodes.
    """

    kind: str
    node: str | None
    since_ns: int
    until_ns: int


@dataclass(frozen=True, slots=True)
class ClientSigns:
    """The signs that clients were stuck, and what fresh clients have shown.

    Attributes:
        stuck: the most telling ones are first.
        stacks: a sentence for each kind of blockage that is worth showing.
        refused_ns: when fresh clients were not served either.
        taken_over_ns: when fresh clients replaced the usual ones.
        obstacle: why fresh clients could not ask. Empty unless they have tried.
    """

    stuck: tuple[StuckClient, ...] = ()
    stacks: tuple[str, ...] = ()
    excuses: tuple[Excuse, ...] = ()
    refused_ns: tuple[int, ...] = ()
    taken_over_ns: tuple[int, ...] = ()
    obstacle: str = ""


@dataclass(frozen=True, slots=True)
class LastingDelay:
    """A delay with ``for=run`` that was in force during the load."""

    id: str
    words: str
    took_effect: Proof


@dataclass(frozen=True, slots=True)
class FolderUse:
    """How a service has used its files during the load.

    Attributes:
        has_disks: whether faults can reach a data folder of one of its nodes.
        syncs, rereads: how often its servers have synced these disks, and read a file again.
        is_busy: whether these syncs kept pace with the clients' writes.
        outside: the largest file that it has changed elsewhere. A busy service is not searched.
        has_restarted: whether one of its servers had a reason to read its files.
    """

    service: Service
    has_disks: bool = False
    syncs: int = 0
    rereads: int = 0
    is_busy: bool = False
    outside: str = ""
    has_restarted: bool = False


@dataclass(frozen=True, slots=True)
class FoldersUsed:
    """The use of the files by each service. ``aims`` are those of the requested disk faults."""

    uses: tuple[FolderUse, ...]
    aims: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Measured:
    """A result of a search of crash states, whose data no single run has."""

    result: CheckResult


ServiceEvent: TypeAlias = (
    Overload
    | ServerExit
    | Repair
    | Recovery
    | FinalReadsEnded
    | Probe
    | Damage
    | ClientSigns
    | AssertionsSeen
    | LastingDelay
    | FoldersUsed
    | Measured
)


def events_of(events: Sequence[ServiceEvent], kind: type[T]) -> list[T]:
    """The events of one kind."""
    return [event for event in events if isinstance(event, kind)]


def last_of(events: Sequence[ServiceEvent], kind: type[T]) -> T | None:
    """The last event of a kind, if there is one."""
    return next(reversed(events_of(events, kind)), None)

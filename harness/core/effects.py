"""What faults do to a cluster. Checks and reports decide by these effects, never by a fault's name.

Plug-ins import these names from :mod:`harness.core.faults`.

No operation has to succeed while a majority is ``DOWN``, ``PAUSED`` or ``INTERRUPTED``, or has
``ANSWERS_LOST``, or while all links are ``CUT``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from enum import StrEnum

from harness.core.cluster import ClockSkew, Link


class Effect(StrEnum):
    """A kind of effect.

    Effects change a verdict as follows:

    - No operation has to succeed while a majority is ``DOWN``, ``PAUSED`` or ``INTERRUPTED``, or
      has ``ANSWERS_LOST``, or while all links are ``CUT``.
    - After ``DISK_EMPTIED`` and ``DISK_DAMAGED``, causes are marked as uncertain.
    - After ``TAIL_LOST``, the checks of traces allow the node to forget the end of its log.
    - ``availability`` and ``answered-alone`` judge the time of a fault only if it is ``CONFINED``.
    - ``MEMBERS_CHANGED``: ``answered-alone`` does not judge the run.
    - ``VOTE_LOST``: ``availability`` counts a majority of the others.
    - ``LEADER_MOVED``: ``availability`` leaves out the fault's time, even if the fault never began.
    - ``NO_WRITES``: ``availability`` also judges the reads after the last write.

    The other kinds only appear in explanations. Delayed, held and lost packets and resource limits
    have no kind of effect. A fault can return effects that last as long as itself in
    ``Resolved.effects``. A check finds them in ``evidence.faults``.
    """

    DOWN = "down"
    """The fault has ended the server, in any way."""
    SHUT_DOWN = "shut down"
    """Accompanies ``DOWN`` if the server had time to save its data."""
    POWER_LOST = "power lost"
    """Accompanies ``DOWN`` if data that was not synced may be gone."""
    FIRST_START_LOST = "first start lost"
    """Accompanies ``POWER_LOST`` if data from before the cluster first served is gone."""
    RESTARTED = "restarted"
    """The server may have ended and started again, at an unknown time within the span."""
    PAUSED = "paused"
    CUT = "cut"
    """The links certainly drop all packets."""
    INTERRUPTED = "interrupted"
    """The fault stops or separates the nodes for short times, so they may serve nothing."""
    ANSWERS_LOST = "answers lost"
    """Answers of the nodes may reach their clients late or never."""
    SYNCS_HELD = "syncs held"
    """No sync of these nodes ends."""
    DISK_FAILING = "disk failing"
    """Reads, writes or syncs return errors."""
    READS_FAILING = "reads failing"
    """Accompanies ``DISK_FAILING`` if reads fail. A read of a mapped page then causes SIGBUS."""
    SYNC_LOST = "sync lost"
    """Accompanies ``DISK_FAILING`` if a failed sync drops its data."""
    DISK_DAMAGED = "disk damaged"
    """Stored data is wrong. The span has an end only if the fault repaired the data."""
    TAIL_LOST = "tail lost"
    """Accompanies ``DISK_DAMAGED`` if the end of a file is gone, which no server can notice."""
    DISK_EMPTIED = "disk emptied"
    CLOCK_SKEWED = "clock skewed"
    MEMBERS_CHANGED = "members changed"
    """The nodes may or may not be voters."""
    VOTE_LOST = "vote lost"
    """The nodes are certainly no voters."""
    LEADER_MOVED = "leader moved"
    """The leader was asked to transfer its leadership."""
    NO_WRITES = "no writes"
    """Clients only read."""
    CONFINED = "confined"
    """The fault's promise that it harms only these nodes, and those that it stops or cuts off.

    Without it, a fault may also do things that the harness cannot see.
    """


DATA_LOSS = (Effect.DISK_DAMAGED, Effect.TAIL_LOST, Effect.DISK_EMPTIED)
"""Effects that destroy synced data. They outlast their fault."""

DESTROYED_ANSWERS = "destroyed_answers"
"""For ``ANSWERS_LOST``, the figure at a fault's end that counts answers which never arrived."""

UNTIL_UNDONE = (Effect.CONFINED, Effect.MEMBERS_CHANGED, Effect.INTERRUPTED, Effect.RESTARTED)
"""Effects that continue while their fault is being undone."""


DAMAGED = "damaged-"
"""The beginning of the names under which a node's home keeps the files that faults have broken."""


def damaged_name(path: str) -> str:
    """The name of the copy of a broken file, from its path in the data folder."""
    return DAMAGED + re.sub(r"[^\w.-]", "_", path, flags=re.ASCII)[-100:]


@dataclass(frozen=True, slots=True)
class Undone:
    """A kind of file operation that a power loss has undone.

    ``file`` is the pattern of its path. ``folder`` is that of the folder whose entries it has
    changed, and is empty if it has changed the content of the file.
    """

    verb: str
    file: str
    folder: str = ""


@dataclass(frozen=True, slots=True)
class EffectSpan:
    """An effect on nodes or directed links. Times are in nanoseconds since the start of the load.

    Attributes:
        start_ns: when the effect began. A fault leaves it at 0 to mean its own start.
        end_ns: when the harness began to undo the effect. None if it has not.
        detail: a text for reports, such as the damaged place.
        skew: for ``CLOCK_SKEWED``, the skew, if it also applies to the times in the server's log.
        undone: for ``POWER_LOST`` on real nodes, the lost operations, the oldest first.
        has_synced: for the same, whether the server had made any sync since the load began.
        emptied: for the same, the paths of the files that have lost all their data.
        broken: for the same, the path and the state of each file that no clean stop could leave.
    """

    kind: Effect
    nodes: tuple[str, ...] = ()
    links: tuple[Link, ...] = ()
    start_ns: int = 0
    end_ns: int | None = None
    detail: str = ""
    skew: ClockSkew | None = None
    undone: tuple[Undone, ...] = field(default=(), kw_only=True, repr=False)
    has_synced: bool = field(default=True, kw_only=True, repr=False)
    emptied: tuple[str, ...] = field(default=(), kw_only=True, repr=False)
    broken: tuple[tuple[str, str], ...] = field(default=(), kw_only=True, repr=False)

    def overlaps(self, since_ns: float, until_ns: float) -> bool:
        """Whether the effect was in force at some time between these two."""
        return self.start_ns < until_ns and (self.end_ns is None or since_ns < self.end_ns)


@dataclass(slots=True)
class EffectLog:
    """The effects of one fault so far. ``now`` returns the time since the start of the load."""

    now: Callable[[], int] = int
    spans: list[EffectSpan] = field(default_factory=list)

    def begin(self, kind: Effect, nodes: Iterable[str] = (), links: Iterable[Link] = ()) -> None:
        """Records an effect from now on. Without a call of :meth:`end`, it ends with the fault."""
        self.spans.append(EffectSpan(kind, tuple(nodes), tuple(sorted(links)), self.now()))

    def end(self, kind: Effect, nodes: Iterable[str] = (), links: Iterable[Link] = ()) -> None:
        """Ends the effects that began with the same arguments."""
        wanted = kind, {*nodes}, {*links}
        for index, span in enumerate(self.spans):
            if span.end_ns is None and (span.kind, {*span.nodes}, {*span.links}) == wanted:
                self.spans[index] = replace(span, end_ns=self.now())

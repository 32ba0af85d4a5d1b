"""The known trigger of each of the seeded bugs 1 to 33, for ``count_explained.py``.

The table was written from the descriptions and the code of the bugs, before any explanation was
computed. Do not change it to fit results. A trigger matches only the first event of the largest
jump, because that is the event which the sentence of ``harness explain`` names.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from harness.core.results.explanation import Event, Explanation
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly

KILLING = ("kill", "power", "restart", "disk", "churn", "membership")
"""Nemeses that can end a server."""
SEPARATING = (*KILLING, "partition", "pause", "late", "loss", "corrupt", "rate", "slow")
"""Nemeses that can keep a node from hearing from others in time."""


@dataclass(frozen=True)
class Case:
    """A failed run, its first violation and the explanation of this violation."""

    record: RunRecord
    anomaly: Anomaly
    explanation: Explanation

    @property
    def event(self) -> Event:
        jumps = self.explanation.jumps
        return jumps[0].events[0] if jumps and jumps[0].events else Event(0, "nothing", "")

    def starts(self, *nemeses: str) -> bool:
        """Whether the event is the start of a fault of one of these nemeses."""
        kinds = {it.id: it.kind for it in self.record.faults}
        return self.event.kind == "fault" and kinds.get(self.event.fault) in nemeses

    def hits_witness(self) -> bool:
        """Whether the event concerns a node that the violation names.

        Any node counts if only clients saw the violation, because they cannot know the node.
        """
        named = {it.node for it in self.anomaly.moments}
        return not named or not named.isdisjoint(self.event.nodes)

    def hits_leader(self) -> bool:
        at_ns, roles = self.event.at_ns, self.record.roles
        leaders = {it.node for it in roles if it.role == "leader" and it.start <= at_ns <= it.end}
        return not leaders.isdisjoint(self.event.nodes)


@dataclass(frozen=True)
class Trigger:
    words: str
    matches: Callable[[Case], bool]


def _changes_leader(case: Case) -> bool:
    if case.event.kind == "election" or case.starts("transfer", "churn"):
        return True
    return (case.event.kind in ("crash", "cut") or case.starts(*SEPARATING)) and case.hits_leader()


def _at_witness(words: str, events: tuple[str, ...], nemeses: tuple[str, ...]) -> Trigger:
    return Trigger(
        words, lambda it: (it.event.kind in events or it.starts(*nemeses)) and it.hits_witness()
    )


def _repeated(message: str, *nemeses: str) -> Trigger:
    def matches(case: Case) -> bool:
        event = case.event
        is_odd = event.kind in ("duplicated message", "late message")
        return (is_odd and message in event.words.split()) or case.starts(*nemeses)

    return Trigger(f"old or repeated {message}", matches)


NO_FAULT = Trigger("no fault", lambda it: it.explanation.estimates[0].probability >= 0.5)
NEW_LEADER = Trigger("change of leader", _changes_leader)
CRASH = _at_witness("crash of the node", ("crash", "restart"), KILLING)
POWER = _at_witness("power loss of the node", ("crash",), ("power", "disk"))
DAMAGE = _at_witness("disk fault of the node", ("damage", "crash"), ("disk",))
CUT_OFF = _at_witness("node cut off", ("cut",), SEPARATING)
WIPE = _at_witness("node loses its disk", ("crash", "restart"), ("membership",))
MEMBERS = Trigger(
    "change of members", lambda it: it.event.kind == "membership" or it.starts("membership")
)
RACING_CALL = Trigger("a call of the violation", lambda it: it.event.kind == "witness call")
LOST_ANSWER = Trigger(
    "lost answer",
    lambda it: it.event.kind == "lost message" and "ForwardReply" in it.event.words.split(),
)
LOADS_SNAPSHOT = (CRASH, CUT_OFF)
"""A node loads a snapshot after a restart, or after it has fallen behind."""

TRIGGERS: dict[str, tuple[Trigger, ...]] = {
    "early-ack": (NO_FAULT,),
    "quorum-off-by-one": (NO_FAULT,),
    "commit-earlier-term": (NEW_LEADER,),
    # The trace of the first election already lacks the durable votes.
    "vote-not-persisted": (NO_FAULT, CRASH),
    "log-not-fsynced": (POWER,),
    "local-read-leader": (NEW_LEADER,),
    "local-read-follower": (NO_FAULT, CUT_OFF, RACING_CALL),
    "read-before-own-term-commit": (NEW_LEADER, RACING_CALL),
    "lease-too-long": (NEW_LEADER,),
    "read-before-applied": (CUT_OFF, RACING_CALL),
    "retry-applied-twice": (NEW_LEADER, LOST_ANSWER),
    "truncates-on-stale-append": (_repeated("Append", "duplicate", "reorder"),),
    "conflict-kept": (NEW_LEADER,),
    "no-step-down": (NEW_LEADER,),
    "vote-behind-log": (NEW_LEADER,),
    # Every election makes a voter a follower within the term, also the first one.
    "vote-forgotten": (NO_FAULT, NEW_LEADER),
    "two-changes-at-once": (MEMBERS,),
    "old-identity": (WIPE,),
    "stale-snapshot": (_repeated("InstallSnapshot", "duplicate", "reorder"),),
    "snapshot-drops-sessions": LOADS_SNAPSHOT,
    "snapshot-off-by-one": LOADS_SNAPSHOT,
    "damage-accepted": (DAMAGE,),
    "dirty-read": (NO_FAULT, NEW_LEADER, RACING_CALL),
    "fails-then-commits": (NEW_LEADER,),
    "no-prevote": (CUT_OFF,),
    "torn-tail-refused": (POWER,),
    "sync-asked-again": (DAMAGE,),
    "damage-cut-off": (DAMAGE,),
    "vote-left-behind": (CRASH,),
    "piece-out-of-place": (_repeated("InstallSnapshot", "duplicate", "reorder"),),
    "snapshot-omits-empty": LOADS_SNAPSHOT,
    "forward-taken-twice": (_repeated("Forward", "duplicate"),),
    "element-once": (NO_FAULT,),
}
"""The alternatives for each bug. One of them must match."""

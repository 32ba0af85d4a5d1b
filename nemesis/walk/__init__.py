"""A walk: one cluster hops from one bare majority to the next, without healing in between.

Consensus is safe because two majorities share a node, and this node remembers. If the majorities
share only one node, no other node can repair its mistake before a client sees it. Each step is
recorded as a fault of its own, so all checks apply as usual.

docs/glossary.md explains the words that users see. The code also has these:

- A *step* is one thing that a walk does. A *hop* is the step that connects the next bare majority.
- In a *move*, a victim does something until a trigger, and is harmed. An *episode* has one to three
  moves. Then a bare majority needs the victim, and the cluster heals.
- A *row* is one event of the checklist.
- A *storm* is a move in which faults overlap under load. Each *actor* causes one kind of them.
- The *circle* is a series of hops that tests the system's *abilities*: whether each bare majority
  can take over from another. Only then is an unmet *demand* for a write no open question.
- A demand is *owed* if a stored step has insisted on it, so that its repetitions insist too.
- A *star* is a hop in which only one node can win the election.
- A *flood* is a long series of writes, after which an absent node may need a snapshot.
- A *gate* holds the messages of one link. A *trap* stalls a server before a file operation.
- A *way* is how a step acts, such as a kill or a power loss.
- A *scene* records what happened in one step, and the *story* is all scenes of a walk.
- A *miss* is an aim that a step did not reach.
- A *round* is one pass of a reduced run through its steps.
- The *course* is what a failed run went through. A repetition passes only if it went through the
  same (:mod:`harness.debug.course`).

A walk repeatedly picks the move that its suite has tried least. Each harm tries rare and untried
file operations first. A follower may refuse reads or pass them on, so an episode ends with a
majority in which only the victim can lead. After the heal, each node is read.

A hop holds all links, sends a read to every node, and connects the next bare majority. It ends when
these nodes have served, after a few messages, before the first message of a new leader, or at the
first acknowledged write. The usual clients mostly wait, because few writes keep the logs unequal.
The waits follow from the measured failovers and catch-ups. If a failover takes over 2.5 s, the walk
cuts most links with resets.

To trigger a snapshot, the walk writes until a server creates a new file, and more each time until a
log tells of a transfer. It stops after 2,000 writes or 4 s. It may then restart the other nodes,
because many servers keep old entries only in memory.

If a healed cluster does not serve, the check ``liveness`` waits only a third of
``--recovery-timeout`` more, or 10 s if that is longer.

A suite's first walks begin with wrong clocks, and with lost volumes if the system survives them.

A server that does not start for an accepted reason is repaired, and the walk continues
(:mod:`harness.engine.liveness.repairs`). If a walk of a suite fails in another way after a power
loss or a disk error, the next one is milder, so that this failure hides no other. Later walks cut
the power again, except in the activity that has failed.

- ``episodes``: draws the steps.
- ``steps``: one class for each kind of step. A hop has a ``delivery`` of its messages.
- ``walker``: the state that the steps share, with the ``links`` and the waits of ``conditions``.
- ``demands``: insists on writes and requests. ``abilities`` has what the system has shown.
- ``learnt``: the counts that the walks of a suite share.
- ``voters``: insists on the changes of the members that the ``roster`` remembers.
- ``storm``: keeps the faults that end in the background.
- ``traps``: stall a server at a file operation, for one of the ``harms``.
- ``evidence``: counts the rows that were reached, with the help of ``snapshots``.
- ``fault``: takes the steps, and proves their effect.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from random import Random
from typing import cast

from harness.core.faults import FaultSpec, FaultStep
from harness.core.promises import Promises
from harness.core.protocols import Variant
from harness.core.units import SECOND
from harness.core.values import Value
from harness.nemesis.planner import Draft, Family, Window, windows
from harness.nemesis.walk.fault import WalkFault
from harness.nemesis.walk.ways import (
    CHANGES,
    CLOCK,
    EMPTY,
    ENDS,
    HOLD,
    NEED_DISKS,
    PORT,
    POWER,
    WAYS,
)

LEFT_OUT: Mapping[str, Collection[str]] = {
    "power": (),
    "disks": (POWER,),
    "servers": NEED_DISKS,
    "network": (*ENDS, *CHANGES, EMPTY, *NEED_DISKS, PORT, CLOCK),
}
"""The ways that each variant leaves out.

A cut at one port can stall a cluster for a long time, and ``network`` is meant to take many steps.
"""


class Walk(Family):
    """Hops from one bare majority to the next, as soon as the last one has served."""

    name = "walk"
    letter = "WK"
    colour = "partition"
    capability = "kill"
    least_nodes = 3
    injection = WalkFault
    deletes_keys = True
    loses_unsynced = True
    variants: Mapping[str, Variant] = {
        "power": Variant("all steps, with power losses and disk errors", by_name=True),
        "disks": Variant("disk errors, but no power losses", by_name=True),
        "servers": Variant(
            "no power losses and no disk errors", by_name=True, loses_unsynced=False
        ),
        "network": Variant(
            "the servers keep running, so steps are faster",
            by_name=True,
            loses_unsynced=False,
            spares_servers=True,
        ),
    }
    _ways: tuple[str, ...] = tuple(way for way in WAYS if way != EMPTY)
    _may_empty = False

    def fit_promises(self, promises: Promises) -> None:
        self._may_empty = promises.survives_lost_volume

    def fit_parts(self, refusal: Callable[[str], str | None]) -> None:
        # A runtime holds messages by the same means as for the fault delayed-packets.
        is_possible = {EMPTY: self._may_empty, HOLD: not refusal("delayed-packets")}
        ways = (way for way in WAYS if is_possible.get(way, True))
        self._ways = tuple(way for way in ways if not refusal(WAYS[way].like))

    def needs_of(self, spec: FaultSpec) -> Iterable[str]:
        return (WAYS[way].capability for way in cast(WalkFault, self.fault(spec)).ways)

    def plan(
        self,
        rng: Random,
        nodes: tuple[str, ...],
        duration_ns: int,
        variant: str | None,
        intensity: str = "normal",
    ) -> tuple[FaultStep, ...]:
        """One fault for the whole load. With this method, it shares no periods with others."""
        return super().plan(rng, nodes, duration_ns, variant, intensity)

    def _windows(self, rng: Random, load_ns: int, intensity: str) -> tuple[Window, ...]:
        windows(rng, load_ns, intensity)  # It refuses a load that is too short.
        return (Window(SECOND // 2, load_ns - 2 * SECOND),)

    def turns(self, rng: Random, count: int, nodes: int, asked: str | None) -> tuple[str, ...]:  # noqa: ARG002
        return (asked or "power",) * count

    def draw(self, draft: Draft) -> dict[str, Value]:
        ways = tuple(way for way in self._ways if way not in LEFT_OUT[draft.variant])
        return {"order": draft.order(), "seed": draft.rng.getrandbits(30), "ways": ways}

"""Derives the effects of faults whose records have none, because an earlier version stored them.

Only such faults are judged by their name. A new nemesis needs no row here.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from harness.core.effects import DATA_LOSS, Effect, EffectSpan
from harness.core.faults import FaultRecord
from harness.core.values import Record, Value, thaw

_KILLED = (Effect.DOWN, Effect.CONFINED)
_ROUNDS = (Effect.INTERRUPTED, Effect.RESTARTED)
_DAMAGED = (Effect.RESTARTED, Effect.DISK_DAMAGED)
_MEMBERS = (Effect.MEMBERS_CHANGED, Effect.CONFINED)

_TABLE: Mapping[str, tuple[Effect, ...]] = {
    "kill split-vote:leader": _KILLED,
    "power": (*_KILLED, Effect.POWER_LOST),
    "pause": (Effect.PAUSED, Effect.CONFINED),
    "restart": (Effect.RESTARTED, Effect.CONFINED),
    "restart:one restart:leader": _KILLED,
    "upgrade": (Effect.RESTARTED,),
    "partition": (Effect.CUT, Effect.CONFINED),
    "partition:clients disk:slow": (),
    "disk": (Effect.DISK_FAILING,),
    "disk:lost-sync": (Effect.DISK_FAILING, Effect.SYNC_LOST),
    "disk:flip disk:misdirect": _DAMAGED,
    "disk:truncate disk:torn": (*_DAMAGED, Effect.TAIL_LOST),
    "membership": _MEMBERS,
    "membership:remove membership:learner": (*_MEMBERS, Effect.VOTE_LOST),
    "membership:replace": (*_MEMBERS, Effect.VOTE_LOST, Effect.DISK_EMPTIED),
    "membership:wipe": (*_MEMBERS, Effect.DISK_EMPTIED),
    "transfer": (Effect.LEADER_MOVED,),
    "snapshot": (Effect.CONFINED,),
    "failed-transfer": (Effect.INTERRUPTED, Effect.CONFINED),
    "churn:cut split-vote stale-leader": (Effect.INTERRUPTED,),
    "churn crash minimal-quorum follower-restart lagging-follower uncommitted-tail": _ROUNDS,
    "re-election stale-messages failed-elections shuffle": _ROUNDS,
    "crash:power crash:mixed": (*_ROUNDS, Effect.POWER_LOST),
    "concurrent-reconfig": (*_ROUNDS, Effect.MEMBERS_CHANGED),
    "idle": (*_ROUNDS, Effect.NO_WRITES),
}
_BY_NAME = {name: kinds for names, kinds in _TABLE.items() for name in names.split()}
_ACTING_NS = 30_000_000
"""A restarted server may write its first line this long before the fault counts as begun."""


def with_effects(faults: Sequence[FaultRecord]) -> tuple[FaultRecord, ...]:
    """The faults of a run, each with its effects."""
    changes = [fault for fault in faults if fault.kind == "membership"]

    def completed(fault: FaultRecord) -> FaultRecord:
        waited = _in_turn(fault, changes) if fault in changes else fault
        return replace(fault, effects=waited.timed(_derived(waited)))

    return tuple(completed(fault) if fault.effects is None else fault for fault in faults)


def _in_turn(change: FaultRecord, changes: Sequence[FaultRecord]) -> FaultRecord:
    """Moves a change of the members behind those that it has waited for.

    The end of an earlier change may be that of a second attempt to undo it.
    """
    latest_ns = change.began_ns or change.healing_ns or change.asked_ns
    others = [other for other in changes if other is not change]
    ends = [at_ns for other in others for at_ns in (other.healing_ns, other.ended_ns)]
    earlier_ends = [at_ns for at_ns in ends if at_ns and at_ns < latest_ns]
    first_ns = max([change.asked_ns, *earlier_ends])
    return replace(change, asked_ns=first_ns)


def _derived(fault: FaultRecord) -> Iterator[EffectSpan]:
    """The effects that follow from a fault's name and data. Most times are left to the caller."""
    data = fault.resolved
    figures = fault.took_effect.figures
    variant = data.get("how") or data.get("shape") or data.get("who")
    kinds = _BY_NAME.get(f"{fault.kind}:{variant}", _BY_NAME.get(fault.kind, ()))
    drops = _plain(data.get("drops")) if Effect.CUT in kinds else {}
    links = tuple(sorted((sender, receiver) for receiver in drops for sender in drops[receiver]))
    for kind in kinds:
        if fault.kind == "snapshot":
            yield EffectSpan(kind)
        elif kind is Effect.MEMBERS_CHANGED and fault.kind == "membership":
            yield EffectSpan(kind, fault.hit, start_ns=fault.asked_ns)
        elif kind in DATA_LOSS:
            yield from (_loss(fault, kind, node) for node in fault.hit)
        elif kind is Effect.CUT and "cuts" in figures:
            # Links that flapped are known to be cut only at the end.
            yield EffectSpan(kind, links=links, start_ns=fault.healing_ns or fault.ended_ns or 0)
        elif fault.hit or links or kind in (Effect.LEADER_MOVED, Effect.MEMBERS_CHANGED):
            yield EffectSpan(kind, fault.hit, links)
    if fault.kind == "disk" and figures.get("gone"):
        yield EffectSpan(Effect.RESTARTED, tuple(_plain(figures["gone"])))


def _plain(data: Value) -> Any:
    return thaw(data) if isinstance(data, Record | tuple) else {}


def _loss(fault: FaultRecord, kind: Effect, node: str) -> EffectSpan:
    """The span of a loss of data on one node. It ends only if the harness repaired the node."""
    start_ns = max(fault.asked_ns, (fault.began_ns or 0) - _ACTING_NS)
    repaired = fault.healed.holds and node in _plain(fault.took_effect.figures.get("refused"))
    place = _plain(fault.resolved.get("where")).get(node, "")
    end_ns = fault.ended_ns if repaired else None
    return EffectSpan(kind, nodes=(node,), start_ns=start_ns, end_ns=end_ns, detail=place)

"""What faults did to the disks of nodes, and why that makes a cause uncertain."""

from __future__ import annotations

from harness.checker.anomalies.results import listed
from harness.core.faults import Effect, EffectSpan, FaultRecord
from harness.core.run import RunRecord
from harness.core.walks import long_name, short_name

DESTROYED = {Effect.DISK_EMPTIED: "emptied", Effect.DISK_DAMAGED: "damaged"}


def destroys(fault: FaultRecord) -> bool:
    """Whether a fault emptied or damaged disks."""
    return bool(fault.spans(*DESTROYED))


def _begun(
    record: RunRecord, node: str | None, until_ns: int, *kinds: Effect
) -> list[tuple[FaultRecord, EffectSpan]]:
    """The effects on a node that had begun by a time, in order, each after its fault."""
    every = (
        (fault, it) for fault in record.ordinary_faults for it in fault.spans(*kinds, node=node)
    )
    return sorted((it for it in every if it[1].start_ns <= until_ns), key=lambda it: it[1].start_ns)


def accepted_damage(record: RunRecord, node: str, at_ns: int) -> dict[str, str]:
    """The place of each damage with which a server ran before a time → the fault's id."""
    damage = _begun(record, node, at_ns, Effect.DISK_DAMAGED)
    return {it.detail: fault.id for fault, it in damage if it.end_ns is None}


def cut_short(record: RunRecord, node: str, at_ns: int) -> bool:
    """Whether a fault has removed the end of a node's file, which no server can notice."""
    return bool(_begun(record, node, at_ns, Effect.TAIL_LOST))


def may_have_lost_power(record: RunRecord, node: str, at_ns: int) -> bool:
    """Whether a fault before a time may have removed data that a node had not synced."""
    return bool(_begun(record, node, at_ns, Effect.POWER_LOST))


def fault_words(fault: FaultRecord) -> str:
    """Names a fault: ``the kill fault K1``, or ``the disk fault F2 (flip)``."""
    # A fault with many steps needs its description, because its variant says too little.
    how = fault.words if fault.spans(Effect.INTERRUPTED) else fault.resolved.get("how")
    return long_name(fault) + (f" ({how})" if how else "")


def before_start(
    record: RunRecord, node: str, since_ns: int, at_ns: int, *, first: bool = False
) -> FaultRecord | None:
    """The fault that ended a server which had run from ``since_ns`` on and started at ``at_ns``.

    Of several faults, one that destroyed data is preferred, then a power loss. With ``first``, the
    earliest one is returned.
    """
    # These two can end a server at any time. The others do so only at their start.
    lasting = (Effect.RESTARTED, Effect.DISK_FAILING)
    found = [
        fault
        for fault, it in _begun(record, node, at_ns, Effect.DOWN, *DESTROYED, *lasting)
        if since_ns < ((it.end_ns or at_ns) if it.kind in lasting else it.start_ns)
    ]
    if not first:
        found.sort(key=lambda it: (destroys(it), node in it.nodes_with(Effect.POWER_LOST)))
    return found[0 if first else -1] if found else None


def destroyed_before(record: RunRecord, at_ns: int, only: str | None = None) -> str:
    """A clause about the disks that were emptied or damaged before a time. Empty if there are none.

    Damage does not count if the server refused to start with it, because the fault then repairs it.
    With ``only``, the clause is about this node, and all damage counts.
    """
    parts = []
    for kind, did in DESTROYED.items():
        hit = [it for it in _begun(record, only, at_ns, kind) if only or it[1].end_ns is None]
        if hit:
            nodes = [only] if only else sorted({node for _, it in hit for node in it.nodes})
            ids = ", ".join(dict.fromkeys(fault.id for fault, _ in hit))
            parts.append(f"{did} the disk{'s' * (len(nodes) > 1)} of {listed(nodes)} ({ids})")
    return f"the harness had {' and '.join(parts)}" if parts else ""


def ignored_sync(record: RunRecord, node: str, at_ns: int) -> str:
    """A sentence about a failed sync after which a server continued. Empty if there is none."""
    for fault, _ in _begun(record, node, at_ns, Effect.SYNC_LOST):
        if fault.took_effect.holds and node not in fault.nodes_with(Effect.RESTARTED):
            return (
                f"Earlier, a sync of {node} had failed and lost its data ({short_name(fault)}), "
                "and the server had continued as if the data was saved."
            )
    return ""

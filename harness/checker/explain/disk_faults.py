"""What faults did to the disks of nodes, and why that makes a cause uncertain."""

from __future__ import annotations

from harness.checker.checks.results import listed
from harness.core.faults import FaultRecord
from harness.core.run import RunRecord
from harness.core.values import thaw

DESTROYED = {
    **dict.fromkeys(("wipe", "replace"), "emptied"),
    **dict.fromkeys(("flip", "misdirect", "truncate", "torn"), "damaged"),
}
"""Variants of the faults ``disk`` and ``membership`` → what they do to a disk."""

RESTARTING = (
    "kill",
    "power",
    "restart",
    "disk",
    "upgrade",
    "crash",
    "bounce",
    "churn",
    "survivors",
)
"""Kinds of faults after which a server can start again."""


def destroys(fault: FaultRecord) -> str:
    """``emptied`` or ``damaged`` if a fault did that to disks. Otherwise empty."""
    how = fault.resolved.get("how")
    return DESTROYED.get(str(how), "") if fault.kind in ("disk", "membership") else ""


def _begun(record: RunRecord, until_ns: int) -> list[FaultRecord]:
    # A fault acts between its planned start and the moment at which it counts as begun.
    found = [it for it in record.faults if it.began_ns is not None and it.asked_ns <= until_ns]
    return sorted(
        (it for it in found if (it.began_ns or 0) <= until_ns + ACTING_NS),
        key=lambda it: it.began_ns or 0,
    )


ACTING_NS = 30_000_000
"""A restarted server may write its first line this long before the fault counts as begun."""


def accepted_damage(record: RunRecord, node: str, at_ns: int) -> dict[str, str]:
    """The place of each damage with which a server ran before a time → the fault's id."""
    found = {}
    for fault in _begun(record, at_ns):
        where = thaw(fault.resolved.get("where"))
        if destroys(fault) == "damaged" and node in _affected(fault) and isinstance(where, dict):
            found[str(where.get(node))] = fault.id
    return found


def cut_short(record: RunRecord, node: str, at_ns: int) -> bool:
    """Whether a fault has removed the end of a node's file, which no server can notice."""
    cuts = (it for it in record.faults if it.resolved.get("how") in ("truncate", "torn"))
    return any(node in it.hit and it.asked_ns <= at_ns for it in cuts)


def may_have_lost_power(record: RunRecord, node: str, at_ns: int) -> bool:
    """Whether a fault before a time may have removed data that a node had not synced."""
    return any(
        node in it.hit and (it.kind == "power" or it.resolved.get("how") in ("power", "mixed"))
        for it in _begun(record, at_ns)
    )


def fault_words(fault: FaultRecord) -> str:
    """Names a fault: ``kill K1``, or ``disk F2 (flip)``."""
    how = "between two file operations" if fault.kind == "crash" else fault.resolved.get("how")
    return f"{fault.kind} {fault.id}" + (f" ({how})" if how else "")


def before_start(
    record: RunRecord, node: str, since_ns: int, at_ns: int, *, first: bool = False
) -> FaultRecord | None:
    """The fault that ended a server which had run from ``since_ns`` on and started at ``at_ns``.

    Of several faults, one that destroyed data is preferred, then a power loss. With ``first``, the
    earliest one is returned.
    """
    found = [
        it
        for it in _begun(record, at_ns)
        if node in it.hit
        and (destroys(it) or (it.kind in RESTARTING and it.resolved.get("how") != "slow"))
        and (it.began_ns or 0) > since_ns - (0 if destroys(it) else _length(it))
    ]
    if first:
        return next(iter(found), None)
    return max(
        reversed(found), key=lambda it: (bool(destroys(it)), it.kind == "power"), default=None
    )


def _length(fault: FaultRecord) -> int:
    """How long a fault could end servers. A kill does so only at its start."""
    lasts = fault.kind not in ("kill", "power") and fault.healing_ns is not None
    return (fault.healing_ns or 0) - (fault.began_ns or 0) if lasts else 0


def destroyed_before(record: RunRecord, at_ns: int, only: str | None = None) -> str:
    """A clause about the disks that were emptied or damaged before a time. Empty if there are none.

    Damage does not count if the server refused to start with it, because the fault then repairs it.
    With ``only``, the clause is about this node, and all damage counts.
    """
    parts = []
    for did in ("emptied", "damaged"):
        hit = {
            it.id: {only} & {*it.hit} if only else {*_affected(it)}
            for it in _begun(record, at_ns)
            if destroys(it) == did
        }
        nodes = sorted({node for some in hit.values() for node in some})
        if nodes:
            ids = ", ".join(name for name, some in hit.items() if some)
            parts.append(f"{did} the disk{'s' * (len(nodes) > 1)} of {listed(nodes)} ({ids})")
    return f"the harness had {' and '.join(parts)}" if parts else ""


def _affected(fault: FaultRecord) -> list[str]:
    refused = fault.took_effect.figures.get("refused")
    repaired = refused if isinstance(refused, tuple) and fault.healed.holds else ()
    return [node for node in fault.hit if node not in repaired]


def ignored_sync(record: RunRecord, node: str, at_ns: int) -> str:
    """A sentence about a failed sync after which a server continued. Empty if there is none."""
    for fault in _begun(record, at_ns):
        gone = fault.took_effect.figures.get("gone")
        failed = fault.resolved.get("how") == "lost-sync" and fault.took_effect.holds
        if failed and node in fault.hit and isinstance(gone, tuple) and node not in gone:
            return (
                f"Earlier, a sync of {node} had failed and lost its data ({fault.id}), and the "
                "server had continued as if the data was saved."
            )
    return ""


def restarted_by(record: RunRecord, fault: FaultRecord) -> tuple[str, ...]:
    """The nodes of a fault whose servers were down at some time during it."""
    since, until = fault.asked_ns, fault.ended_ns or record.duration_ns
    if fault.kind not in RESTARTING and not destroys(fault):
        return ()
    down = {
        it.node for it in record.roles if it.role == "down" and it.start <= until and since < it.end
    }
    return tuple(node for node in fault.hit if node in down or fault.kind in ("kill", "power"))

"""Keeps a majority of the voters intact, so that the harness itself never loses committed data.

Faults that destroy data and faults that take votes away both ask :func:`leaves_majority`, and then
record their nodes without an ``await`` in between. The records stay until the loss is known to be
over, so they also count after a fault that could not be undone.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from typing import cast

from harness.core import operators
from harness.core.protocols import FaultContext, HasMembership
from harness.core.util.reference_counts import MAY_EXIT_LATER
from harness.nemesis.faults import REFUSED

DAMAGED = "damaged"
"""The name of the reference count for nodes whose data may be damaged or gone."""
NO_VOTE = "no vote"
"""The name of the reference count for nodes that may not be voters."""

MEMBERS = "members"
"""The owner of the references of all membership faults. They end when all nodes vote again."""
BEHIND = "behind"
"""The owner of the references to servers that run with damaged data, until they have caught up."""

CATCH_UP_S = 2.0
MEMBERS_S = 2.0


async def ask_voters(context: FaultContext) -> tuple[str, ...] | None:
    """The voters according to a real system, which may change them without the harness.

    Empty if the system does not answer. None if it cannot be asked.
    """
    operator = operators.operator_of(context.target)
    source: object = context.target
    if not isinstance(source, HasMembership):
        source = operator if operator and not operator.lacks(operators.MEMBERS) else None
    if source is None or not context.seen.sets_pace:
        return None
    with suppress(*REFUSED):
        if members := await cast(HasMembership, source).members(context.cluster, MEMBERS_S):
            return members.voters
    return ()


async def ask_non_voters(context: FaultContext) -> frozenset[str]:
    """The nodes that may have no vote according to :func:`ask_voters`."""
    voters = await ask_voters(context)
    return frozenset() if voters is None else frozenset(context.cluster.nodes) - {*voters}


def unrepaired(context: FaultContext) -> frozenset[str]:
    """The nodes whose disk may have damage, which their servers can notice at any time."""
    return _all(context, MAY_EXIT_LATER) if context.seen.sets_pace else frozenset()


def leaves_majority(
    context: FaultContext, *, damaged: Collection[str] = (), removed: Collection[str] = ()
) -> bool:
    """Whether a majority of the voters stays intact if more nodes are damaged or lose their vote.

    A change of the members may or may not be committed. So this assumes the worst case: damaged
    nodes still vote, and the other removed nodes do not.
    """
    lost = _all(context, DAMAGED).union(damaged, unrepaired(context) if damaged else ())
    intact = {*context.cluster.nodes} - lost - _all(context, NO_VOTE).union(removed)
    return not lost or len(intact) > len(lost)


def _all(context: FaultContext, what: str) -> frozenset[str]:
    return frozenset[str]().union(*context.claims.of(what).by_fault.values()) & {
        *context.cluster.nodes
    }


async def catch_up(context: FaultContext) -> None:
    """Counts servers that started with damaged data as intact again, if they have caught up.

    A server has caught up if it serves together with all others, because it then has all committed
    data again.
    """
    claims = context.claims.of(DAMAGED)
    behind = sorted(claims.by_fault.get(BEHIND, ()))
    before = {node: await context.cluster.processes.state(node) for node in behind}
    running = [node for node in behind if before[node].state == "running"]
    if not running or not await is_ready(context):
        return
    for node in running:
        # The target only waits for servers that run.
        if await context.cluster.processes.state(node) == before[node]:
            claims.release(BEHIND, (node,))


async def is_ready(context: FaultContext) -> bool:
    """Whether all running servers serve within a short time."""
    try:
        await context.target.await_ready(context.cluster, CATCH_UP_S)
    except REFUSED:
        return False
    return True

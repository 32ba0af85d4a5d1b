"""Brings removed nodes back into a system that is changed through an operator's plain actions.

The harness does not know whether such a system lists outdated members. So it trusts a list only
while all nodes agree on the leader and answer.

Later restarts of a node that has rejoined also use the command of ``--rejoin``. If a node must run
before it can join, the client lets the first ``add_member`` fail. The harness then starts the node
and retries. ``--rejoin`` is refused for remote machines and running containers, because the harness
never deletes data there.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import cast

from harness.core.cluster import WipesData
from harness.core.errors import NodeFailure
from harness.core.operators import ACTION_S, REMOVE, ChangesCommand, operator_of
from harness.core.protocols import FaultContext, HasMembership, Target, harness_files
from harness.core.traits import Operator
from harness.nemesis.faults import in_state, required
from harness.nemesis.intact import DAMAGED, MEMBERS, NO_VOTE
from harness.nemesis.selectors import DOWN

READY_S = 3.0

OLD_DISK = "old disk"
"""The name of the reference count for nodes whose disk must be emptied if they were removed."""


def member_operator(target: Target) -> Operator | None:
    """The operator that changes the members. None if the target does this itself."""
    operator = operator_of(target)
    owner = getattr(getattr(target, REMOVE, None), "__self__", None)
    return operator if owner is operator else None


def changed_nodes(context: FaultContext) -> list[str]:
    """The nodes that faults may have removed."""
    claims = (context.claims.of(it).by_fault.get(MEMBERS, ()) for it in (DAMAGED, NO_VOTE))
    return sorted({node for nodes in claims for node in nodes})


async def start_exited(context: FaultContext, nodes: Iterable[str]) -> None:
    """Starts the servers that are gone, unless another fault keeps them down."""
    for node in await in_state(context, nodes, "gone"):
        if node not in context.held(DOWN):
            await context.cluster.processes.start(node)


async def prepare_return(context: FaultContext, operator: Operator) -> None:
    """Empties the disks of removed nodes, or starts their servers if they keep their data.

    Raises:
        NodeFailure: it is too early for that.
    """
    for node in sorted(context.claims.of(OLD_DISK).by_fault.get(MEMBERS, ())):
        await _empty_if_removed(context, operator, node)
    if not operator.rejoins_empty:
        await start_exited(context, changed_nodes(context))


async def add_again(context: FaultContext, operator: Operator) -> None:
    """Tries once to add all missing nodes. Returns only if all nodes are members and answer.

    Raises:
        NodeFailure: they are not yet. The message has the reason.
    """
    cluster, changed = context.cluster, changed_nodes(context)
    await prepare_return(context, operator)
    try:
        for node in await _missing(context):
            await cast(HasMembership, context.target).promote(cluster, node, ACTION_S)
    finally:
        # Some empty servers start only after they were added. Others must run to be added.
        await start_exited(context, changed)
    await _await_agreement(context, changed)
    if missing := await _missing(context):
        raise NodeFailure(f"members() lacks {' '.join(missing)} after add_member")


async def _missing(context: FaultContext) -> list[str]:
    members = await cast(HasMembership, context.target).members(context.cluster, READY_S)
    assert members is not None
    return [it for it in context.cluster.nodes if it not in members.voters]


async def _await_agreement(context: FaultContext, needed: list[str]) -> None:
    """Waits until the running servers answer and name one leader. ``needed`` must be among them."""

    async def check() -> None:
        # A paused server may still hold a request for a change.
        for node in await in_state(context, context.cluster.nodes, "stopped"):
            raise NodeFailure(f"{node} is paused")
        for node in await in_state(context, needed, "gone"):
            raise NodeFailure(f"{node} does not run")

    await check()
    await context.target.await_ready(context.cluster, READY_S)
    await check()


async def _empty_if_removed(context: FaultContext, operator: Operator, node: str) -> None:
    """Empties the disk of a removed node, and prepares its command.

    All others must know of the removal first. Otherwise one of them could form an outdated majority
    with the empty node.
    """
    cluster, why = context.cluster, "these nodes cannot rejoin with an empty disk"
    context.take(DOWN, (node,))
    if await in_state(context, (node,), "running", "stopped"):
        await cluster.processes.kill(node)
    await _await_agreement(context, [it for it in cluster.nodes if it != node])
    if node in await _missing(context):
        command = operator.rejoining(cluster.place(node))
        await required(cluster.processes, ChangesCommand, why).set_command(node, command)
        await required(cluster.processes, WipesData, why).wipe(node, harness_files(context.target))
    context.claims.of(OLD_DISK).release(MEMBERS, (node,))

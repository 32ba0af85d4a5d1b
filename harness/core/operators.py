"""What faults need to know about an operator's actions on a third-party system.

A walk demands that a request works again. Except for ``add_member``, it must have worked for the
same node, as the leader or as a follower, so this needs ``leader()``. A single call has as long as
a recovery, and at least 20 s. If an action or a compaction takes longer, the exit code is 5.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, contextmanager
from contextvars import ContextVar
from functools import partial
from typing import Any, Protocol, TypeAlias, runtime_checkable

from harness.core.cluster import Cluster, ServerSpec
from harness.core.errors import NodeFailure
from harness.core.protocols import (
    HasCompaction,
    HasLeader,
    HasMembership,
    HasTransfer,
    NodeStatus,
)
from harness.core.traits import Operator, TargetTraits

REMOVE, ADD, MEMBERS = "remove_member", "add_member", "members"
TRANSFER, COMPACT, NAME_LEADER = "transfer_leadership", "compact", "leader"

NEEDS: Mapping[type, tuple[str, ...]] = {
    HasMembership: (REMOVE, ADD),
    HasTransfer: (TRANSFER,),
    HasCompaction: (COMPACT,),
}
"""The actions with which a target implements each protocol."""

ACTION_S = 20.0
"""How long a fault waits for one call of an action. The call then continues without it."""

NO_INDEX = -1
"""What ``compact`` returns if the system does not report how far it has compacted."""

COMMAND = "{command}"
"""The word that stands for a server's usual command in another command."""


class OutcomeUnknown(NodeFailure):
    """An action did not report its success, but may have taken effect."""


def operator_of(target: object) -> Operator | None:
    """The operator of a target. None if the target implements the protocols itself."""
    return TargetTraits.of(target).operator_actions


def actions_of(
    target: object, cluster: Cluster
) -> dict[str, Callable[[str, float], Awaitable[object]]]:
    """``compact()`` and the user's own actions, by name. Each takes a node and a time limit."""
    actions: dict[str, Callable[[str, float], Awaitable[object]]] = {}
    if isinstance(target, HasCompaction):
        actions[COMPACT] = partial(target.compact, cluster)
    if operator := operator_of(target):
        actions |= {name: partial(operator.act, cluster, name) for name in operator.named}
    return actions


Ask: TypeAlias = Callable[[str, str | None], Awaitable[Any]]
"""Calls an action, given its name and the node that it is about. It may raise anything."""


@runtime_checkable
class RepeatsActions(Protocol):
    """An operator whose clients take much longer to open than an action takes."""

    def opened(self, cluster: Cluster, at: str) -> AbstractAsyncContextManager[Ask]:
        """One client for several actions at the node ``at``."""


def lacking(target: object, protocol: type) -> str | None:
    """Advises how a target can get a protocol, by naming the actions that its operator lacks.

    None if the target has the protocol, or if no action would help.
    """
    operator = operator_of(target)
    needed = (NAME_LEADER,) if protocol is HasLeader else NEEDS.get(protocol)
    if operator is None or not needed or isinstance(target, protocol):
        return None
    return operator.lacks(*needed)


_asked: ContextVar[Collection[str] | None] = ContextVar("asked", default=None)


@contextmanager
def only_asking(nodes: Collection[str]) -> Iterator[None]:
    """Within this block, ``statuses()`` may leave out all other nodes.

    The nodes are no argument of ``statuses()``, because plug-ins implement its signature.
    """
    token = _asked.set(nodes)
    try:
        yield
    finally:
        _asked.reset(token)


def asked_among(nodes: Iterable[str]) -> list[str]:
    """Those of the nodes whose status the caller needs."""
    asked = _asked.get()
    return [node for node in nodes if asked is None or node in asked]


def leader_of(statuses: Mapping[str, NodeStatus]) -> NodeStatus | None:
    """The leader of the highest term. Without terms, the leader that most nodes name."""
    followers = Counter(status.leader for status in statuses.values() if not status.term)
    leaders = (status for status in statuses.values() if status.role == "leader")
    return max(leaders, key=lambda leader: (leader.term, followers[leader.node]), default=None)


@runtime_checkable
class ChangesCommand(Protocol):
    """A :class:`~harness.core.cluster.ProcessControl` that can change a server's command."""

    async def set_command(self, node: str, spec: ServerSpec) -> None:
        """Sets the command for later starts.

        A command with the word ``COMMAND`` extends the usual command. Any other one replaces it.
        """


def extended(usual: ServerSpec, by: ServerSpec) -> ServerSpec:
    """The command ``by``, with the usual command instead of the word ``COMMAND``."""
    argv: list[str] = []
    for word in by.argv:
        argv += usual.argv if word == COMMAND else [word]
    return ServerSpec(tuple(argv), {**usual.env, **by.env})

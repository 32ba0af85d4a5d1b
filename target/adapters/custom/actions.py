"""Builds the protocols for members, transfers and compaction from an operator's plain actions.

- If the client has no ``leader()``, an action for the leader is tried at each node in turn.
- An action has 20 s to succeed. If it does not, the fault has had no effect. Only a walk insists on
  a request that has worked before.
- ``add_member`` has 50 s, and is tried again after the last fault. If the node still does not
  rejoin, this is a violation if the method has worked before. Otherwise the exit code is 5.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from contextlib import suppress
from itertools import count
from typing import Any

from harness.core.cluster import Cluster, Place, ServerSpec
from harness.core.errors import Failed, NodeFailure, UsageError
from harness.core.operators import (
    ACTION_S,
    ADD,
    COMPACT,
    MEMBERS,
    NAME_LEADER,
    NEEDS,
    NO_INDEX,
    REMOVE,
    TRANSFER,
    OutcomeUnknown,
    leader_of,
)
from harness.core.protocols import HasLeader, Members, TargetOptions
from harness.core.traits import ClusterTraits
from harness.target.adapters.custom.command_line import ANY_PLACE, expand_rejoin
from harness.target.adapters.readiness import STATUS_S, running_nodes

ABOUT_A_NODE = (REMOVE, ADD, TRANSFER)
STANDARD = (*ABOUT_A_NODE, MEMBERS, COMPACT, NAME_LEADER)
QUICK_STATUS_S = 0.2
"""The first time limit for finding the leader. It is short, because a paused node uses it up."""


class Actions:
    """Chooses the node for each action, limits its time, and interprets its outcome.

    Implements :class:`~harness.core.traits.Operator`. A subclass calls the system.
    """

    def __init__(self, target: Any, options: TargetOptions) -> None:
        """Gives ``target`` the protocols that the actions allow, unless it has its own methods.

        Raises:
            UsageError: ``--actions`` or ``--rejoin`` is wrong.
        """
        self._target, self._options = target, options
        self.named = tuple(it for it in options.actions if it not in STANDARD)
        self.rejoins_empty = bool(options.rejoin)
        self.last_error = ""
        self._limit_s = max(ACTION_S, options.longest_recovery_s)
        self._unfinished: dict[str, str] = {}
        self._calls: dict[tuple[str, str | None, str], asyncio.Task[Any]] = {}
        """The latest call for each action, node that it is about, and node that it asks."""
        self._absent: set[str] = set()
        """The nodes that may have been removed, and were not added since."""
        self._leaving: set[str] = set()
        """The nodes whose removal was accepted, but has not shown yet."""
        self._turns = count()
        if reason := self.missing(options.actions):
            raise UsageError(f"--actions: {reason}.")
        if options.rejoin:
            self.rejoining(ANY_PLACE)  # Reports an unknown placeholder early.
        for protocol, needed in NEEDS.items():
            methods = [it for it in vars(protocol) if not it.startswith("_")]
            if not self.lacks(*needed) and not isinstance(target, protocol):
                vars(target).update({it: getattr(self, it) for it in methods})

    def missing(self, actions: Collection[str]) -> str | None:
        """Which of these actions do not exist, and what to do. None if all exist."""
        raise NotImplementedError

    async def call(self, cluster: Cluster, at: str, action: str, node: str | None) -> Any:
        """Asks the node ``at`` for an action. The result of ``members`` are names of nodes.

        Raises:
            Failed: the action certainly has no effect.
            Exception: the outcome is unknown.
        """
        raise NotImplementedError

    def lacks(self, *actions: str) -> str | None:
        if REMOVE not in actions:
            return self.missing(actions)
        # A disk is emptied only if the system confirms that its node is no member.
        if reason := self.missing((*actions, MEMBERS) if self.rejoins_empty else actions):
            return reason
        if self._options.outlives_run and REMOVE not in self._options.actions:
            return (
                "a node of these servers would stay removed if the harness is killed. "
                f"Pass --actions {REMOVE} to accept this"
            )
        return None

    def rejoining(self, place: Place) -> ServerSpec:
        return expand_rejoin(self._options.rejoin, place)

    def has_called(self, action: str) -> bool:
        return any(key[0] == action for key in self._calls)

    async def unfinished(self, action: str) -> str:
        if calls := [task for key, task in self._calls.items() if key[0] == action]:
            await asyncio.wait(calls)
        if action == REMOVE and self._leaving:
            return f"{REMOVE}({min(self._leaving)}) returned, but members() still has this node"
        return self._unfinished.get(action, "")

    async def act(self, cluster: Cluster, action: str, node: str, timeout_s: float) -> object:
        return await self._ask(cluster, node, action, None, timeout_s)

    async def members(self, cluster: Cluster, timeout_s: float) -> Members | None:
        """The voters. Without the action ``members``, they follow from the changes so far.

        Raises:
            NodeFailure: the voters are unknown. The message has the reason.
        """
        self._require_no_change(cluster.nodes)
        if self.missing([MEMBERS]):
            return Members(tuple(it for it in cluster.nodes if it not in self._absent))
        return Members(await self._voters(cluster, timeout_s))

    async def remove_member(self, cluster: Cluster, node: str, timeout_s: float) -> None:
        await self._change(cluster, REMOVE, node, timeout_s)

    async def add_learner(self, cluster: Cluster, node: str, timeout_s: float) -> None:
        """Does nothing, because :meth:`promote` adds a member in one action."""

    async def promote(self, cluster: Cluster, node: str, timeout_s: float) -> None:
        await self._change(cluster, ADD, node, timeout_s)
        self._absent.discard(node)

    async def transfer(self, cluster: Cluster, to: str, timeout_s: float) -> None:
        await self._ask(cluster, await self._in_charge(cluster), TRANSFER, to, timeout_s)

    async def compact(self, cluster: Cluster, node: str, timeout_s: float) -> int:
        index = await self.act(cluster, COMPACT, node, timeout_s)
        return index if type(index) is int and index > 0 else NO_INDEX

    async def _voters(self, cluster: Cluster, timeout_s: float) -> tuple[str, ...]:
        found = await self._ask(cluster, await self._in_charge(cluster), MEMBERS, None, timeout_s)
        self._leaving &= {*found}
        return tuple(it for it in cluster.nodes if it in found)

    async def _change(self, cluster: Cluster, action: str, node: str, timeout_s: float) -> None:
        at = await self._in_charge(cluster)
        self._require_no_change([node])
        try:
            await self._ask(cluster, at, action, node, timeout_s)
        except NodeFailure:
            # Many systems refuse a change that an earlier attempt has made.
            with suppress(NodeFailure):
                self._require_no_change([node])
                if not self.missing([MEMBERS]):
                    is_member = node in await self._voters(cluster, timeout_s)
                    if is_member == (action == ADD):
                        return
            raise
        if action == REMOVE and not self.missing([MEMBERS]):
            self._leaving.add(node)

    def _require_no_change(self, nodes: Collection[str]) -> None:
        """Raises NodeFailure while a change still runs, because it could undo a later one."""
        for (action, node, _), task in self._calls.items():
            if action in (REMOVE, ADD) and node in nodes and not task.done():
                raise NodeFailure(f"{action}({node}) has not returned yet")

    async def _in_charge(self, cluster: Cluster) -> str:
        """The leader. If the target cannot name it, the members take turns."""
        if isinstance(self._target, HasLeader):
            for timeout_s in (
                QUICK_STATUS_S,
                STATUS_S + ClusterTraits.of(cluster).status_delay_s(),
            ):
                if leader := leader_of(await self._target.statuses(cluster, timeout_s)):
                    return leader.node
            raise NodeFailure("there is no leader")
        running = await running_nodes(cluster)
        if able := [it for it in running if it not in self._absent] or running:
            return able[next(self._turns) % len(able)]
        raise NodeFailure("no node runs")

    async def _ask(
        self, cluster: Cluster, at: str, action: str, node: str | None, timeout_s: float
    ) -> Any:
        """Calls an action, or joins an equal call. The call continues if its caller gives up."""
        task = self._calls.get((action, node, at))
        if task is None or task.done():
            task = asyncio.create_task(self._outcome(cluster, at, action, node))
            self._calls[action, node, at] = task
        await asyncio.wait([task], timeout=timeout_s if timeout_s < self._limit_s else None)
        if not task.done():
            raise OutcomeUnknown(f"{action}({node or ''}) at {at} has not returned yet")
        if isinstance(result := task.result(), NodeFailure):
            self.last_error = str(result)
            raise result
        return result

    async def _outcome(self, cluster: Cluster, at: str, action: str, node: str | None) -> Any:
        """The result of a call, or its error. It raises nothing, because there may be no caller."""
        what, limit = f"{action}({node or ''}) at {at}", asyncio.timeout(self._limit_s)
        try:
            async with limit:
                result = await self.call(cluster, at, action, node)
        except Failed as error:
            return NodeFailure(f"{what} was refused: {error}")
        except Exception as error:  # A client may raise anything.
            words = f"{what} raised {type(error).__name__}: {error}".removesuffix(": ")
            if limit.expired():
                words = f"{what} did not return within {self._limit_s:g} s"
                self._unfinished[action] = f"{words}, and may still take effect"
            result = OutcomeUnknown(words.splitlines()[0])
        if action == REMOVE and node:
            self._absent.add(node)
        elif action == ADD and node:
            self._leaving.discard(node)  # Even if it failed, it may have hidden the removal.
        return OutcomeUnknown(f"{what} returned False") if result is False else result

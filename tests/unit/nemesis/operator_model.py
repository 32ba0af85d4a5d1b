"""A model of a cluster that an operator changes."""

from __future__ import annotations

import asyncio
from collections import defaultdict

from harness.core.cluster import Place
from harness.core.errors import Failed, NodeFailure
from harness.core.operators import ACTION_S, ADD, MEMBERS, REMOVE, TRANSFER
from harness.core.protocols import NodeStatus, TargetOptions
from harness.target.adapters.custom.actions import Actions
from tests.support.fakes import FakeCluster

NODES = ("n1", "n2", "n3")


class Requests(Actions):
    def missing(self, actions):
        return "no members()" if MEMBERS in actions and not self._target.lists else None

    async def call(self, cluster, at, action, node):
        mishap = next(self._target.mishaps[action], "")
        await asyncio.sleep({"slow": 4, "hangs": 2 * ACTION_S}.get(mishap, 0.05))
        if mishap in ("refused", "request lost"):
            raise (Failed if mishap == "refused" else OSError)(mishap)
        result = None if mishap == "ignored" else self._target.apply(action, node)
        if mishap == "answer lost":
            raise OSError(mishap)
        return result


class Model:
    """A system without terms. If it lists its members, it refuses to repeat a change."""

    def __init__(self, *, rejoin="", lists=True, **mishaps):
        self.lists, self.voters, self.leader, self.is_ready = lists, {*NODES}, "n1", True
        self.mishaps = defaultdict(lambda: iter(()), {k: iter(v) for k, v in mishaps.items()})
        self.wiped, self.commands = [], {}
        self.cluster = FakeCluster(NODES)
        vars(self.cluster)["place"] = lambda it: Place(it, self.cluster.addresses, "", "", "")
        vars(self.cluster.processes).update(wipe=self.wipe, set_command=self.set_command)
        self.operator_actions = Requests(self, TargetOptions(rejoin=rejoin))

    def apply(self, action, node):
        if action in (ADD, REMOVE):
            if self.lists and (node in self.voters) == (action == ADD):
                raise KeyError(node)
            (self.voters.add if action == ADD else self.voters.discard)(node)
        self.leader = node if action == TRANSFER else self.leader
        return sorted(self.voters) if action == MEMBERS else None

    async def wipe(self, node, keep):
        assert node not in self.voters
        assert self.cluster.processes.states[node].state == "gone"
        self.wiped.append(node)

    async def set_command(self, node, spec):
        self.commands[node] = spec.argv

    async def statuses(self, cluster, timeout_s):
        roles = {it: "leader" if it == self.leader else "follower" for it in NODES}
        return {it: NodeStatus(it, roles[it], 0, self.leader) for it in NODES}

    async def await_ready(self, cluster, timeout_s):
        if not self.is_ready:
            raise NodeFailure("n2 does not answer")

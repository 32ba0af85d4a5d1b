"""Repairs the disk of a real server that has refused damaged data.

The server may have copied the damage before it noticed it. Then only the backup from before the
damage helps. But with the backup, the server forgets what it has acknowledged since. So the backup
is used only if the history shows that no acknowledged write depends on this server.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from harness.analysis.restarts import Serving, bring_back
from harness.core.capabilities.power import KeepsBackups
from harness.core.protocols import FaultContext
from harness.nemesis.faults import serving, state_of, until
from harness.nemesis.intact import is_ready

START_S = 6.0
"""How long a repaired server has to serve, and the other nodes to acknowledge a write."""
ANSWER_S = 1.0
"""How long the last answers of a server may need to reach the history."""


async def accepts(context: FaultContext, node: str, since_ns: int) -> bool:
    """Whether a server that started at a time serves. A server can also run and only refuse."""
    if await state_of(context, node) != "running":
        return False
    if context.seen.has_answered(node, since_ns):
        return True
    if context.led:
        return bool(await serving(context, (node,)))
    return await is_ready(context) and await state_of(context, node) == "running"


@dataclass(frozen=True)
class Repair:
    """The repair of a node whose server first started with damaged data at ``since_ns``."""

    context: FaultContext
    disks: KeepsBackups
    node: str
    since_ns: int

    async def run(self) -> bool:
        """Returns whether the node has all its data and no damage. The server may be left down."""
        context, disks, node = self.context, self.disks, self.node
        has_exited = await state_of(context, node) == "gone"
        await context.cluster.processes.kill(node)  # Otherwise a supervisor could restart it.
        if len(context.cluster.nodes) == 1 and await self._was_unused():
            await disks.restore(node)
            return True
        is_in_place = await disks.is_damage_in_place(node)
        await disks.repair(node)
        if self._has_answered():
            return False
        if is_in_place:
            if await self._starts():
                return True
            if has_exited := await state_of(context, node) == "gone":
                await context.cluster.processes.kill(node)
        # A server that kept running may have worked for its peers. Even one that has exited may
        # have told them something, so it does not count as intact with the backup.
        if has_exited and (await self._was_unused() or await self._others_have_all()):
            await disks.restore(node)
        return False

    async def _was_unused(self) -> bool:
        """Whether no client has relied on the server, which is down now."""
        seen = self.context.seen
        calls = {*seen.open}

        def was_used() -> bool:
            return self._has_answered() or seen.has_changed(self.since_ns)

        async def is_decided() -> bool:
            return was_used() or calls.isdisjoint(seen.open)

        await until(is_decided, ANSWER_S)
        return not was_used()

    def _has_answered(self) -> bool:
        return self.context.seen.has_answered(self.node, self.since_ns)

    async def _starts(self) -> bool:
        serves = partial(accepts, self.context, self.node, self.since_ns)
        result = await bring_back(self.context.cluster, self.node, serves, START_S)
        return isinstance(result, Serving)

    async def _others_have_all(self) -> bool:
        """Whether the other nodes acknowledge a write under a leader while the server is down.

        A leader's log has no gaps. So the nodes that store a new write have all earlier ones.
        """
        context, since_ns = self.context, self.context.seen.now()

        async def has_written() -> bool:
            return any(context.seen.acknowledged(context.cluster.nodes, since_ns))

        return context.led and await until(has_written, START_S) and not self._has_answered()

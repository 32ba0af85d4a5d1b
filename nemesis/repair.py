"""Repairs the disk of a real server that has refused damaged data.

The server may have copied the damage before it noticed it. Then only the backup from before the
damage helps. But with the backup, the server forgets what it has acknowledged since. So the backup
is used only if the history shows that no acknowledged write depends on this server.
"""

from __future__ import annotations

from dataclasses import dataclass

from harness.core.power import KeepsBackups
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
        if await self.restore_if_unused():
            return True
        is_in_place = await self.disks.is_damage_in_place(self.node)
        await self.disks.repair(self.node)
        if self._has_answered():
            return False
        if is_in_place and await self._starts():
            return True
        # A leader's log has no gaps. So the nodes that store a new write have all earlier ones.
        if self.context.led and await self._others_write() and not self._has_answered():
            await self.disks.restore(self.node)
        return False

    async def restore_if_unused(self) -> bool:
        """Restores the backup if no client has relied on the server. Returns whether it did."""
        context, seen = self.context, self.context.seen
        # A supervisor could restart even a server that has exited.
        await context.cluster.processes.kill(self.node)
        calls = {*seen.open}

        def was_used() -> bool:
            return self._has_answered() or seen.has_changed(self.since_ns)

        async def is_decided() -> bool:
            return was_used() or calls.isdisjoint(seen.open)

        await until(is_decided, ANSWER_S)
        if was_used():
            return False
        await self.disks.restore(self.node)
        return True

    def _has_answered(self) -> bool:
        return self.context.seen.has_answered(self.node, self.since_ns)

    async def _starts(self) -> bool:
        context, node = self.context, self.node
        await context.cluster.processes.start(node)

        async def is_decided() -> bool:
            is_gone = await state_of(context, node) == "gone"
            return is_gone or await accepts(context, node, self.since_ns)

        return await until(is_decided, START_S) and await state_of(context, node) != "gone"

    async def _others_write(self) -> bool:
        """Whether the server is down, and the other nodes acknowledge a write without it."""
        context, since_ns = self.context, self.context.seen.now()
        if await state_of(context, self.node) != "gone":
            return False
        await context.cluster.processes.kill(self.node)

        async def has_written() -> bool:
            return any(context.seen.acknowledged(context.cluster.nodes, since_ns))

        return await until(has_written, START_S)

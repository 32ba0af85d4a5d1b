"""What happens to a server at a point: it crashes, gets an error, or waits."""

from __future__ import annotations

from dataclasses import dataclass

from harness.core import checklist as rows
from harness.core.cluster import DiskTrouble
from harness.core.faults import Proof
from harness.core.promises import NEEDS_RESTART
from harness.core.protocols import FaultContext, Resolved
from harness.core.units import MILLISECOND
from harness.core.util.reference_counts import MAY_EXIT
from harness.nemesis.disk import disks_of
from harness.nemesis.faults import until
from harness.nemesis.walk.conditions import MOMENT_S, Conditions
from harness.nemesis.walk.traps import IN_SYNC, Trap
from harness.nemesis.walk.walker import Walker
from harness.nemesis.walk.ways import DISK_ERRORS, KILL, WAIT, WAYS

ERROR_S = 1.5
"""How long a disk fails at most, if its server does not use it."""


def may_harm(walker: Walker, node: str, way: str) -> bool:
    """A server that has had a disk error may have lost data, so all others must have theirs."""
    if way in DISK_ERRORS and (walker.failing or walker.emptied or walker.removal):
        return False
    return node not in (*walker.harmed, *walker.removed)


async def harm(walker: Walker, trap: Trap, row: str, for_ms: int = 0) -> None:
    """Does what the way of a trap says. A crash at a point reaches this ``row``.

    If the server has not stalled, it crashes now, or gets its error at the next write.
    """
    if trap.way == WAIT:
        await _let_wait(walker, trap)
    elif trap.way in DISK_ERRORS:
        await _fail(walker, trap, for_ms)
    else:
        await _crash(walker, trap, row)


async def _crash(walker: Walker, trap: Trap, row: str) -> None:
    if trap.point:
        walker.evidence.note(row, trap.node)
    await walker.stop([trap.node], trap.way, trap.words)
    if (trap.point, trap.way) == (IN_SYNC, KILL):
        walker.evidence.killed_in_sync.add(trap.node)


async def _fail(walker: Walker, trap: Trap, for_ms: int) -> None:
    if not (trap.point or walker.serves_with(trap.node)):  # No write would reach it.
        return
    fault = DiskError(trap, walker.conditions, walker.writer, for_ms)
    walker.is_healed = walker.is_serving = False
    if not (part := await walker.inject(fault, trap.way)):
        return
    walker.harmed[trap.node] = part
    if fault.refused:
        walker.say(f"{fault.words}.")
        walker.evidence.note(rows.DISK_ERROR, trap.node)
    else:
        walker.say(f"The step had no effect, because {trap.node} did not use its disk.")
    if walker.promises.after_disk_error == NEEDS_RESTART:
        await walker.wake([trap.node])
        await walker.stop([trap.node], KILL)


async def _let_wait(walker: Walker, trap: Trap) -> None:
    if trap.point and (part := await walker.inject(Waiting(trap), WAIT)):
        walker.say(f"A file operation of {walker.called(trap.node)} began to wait {trap.words}.")
        walker.harmed[trap.node], walker.is_healed, trap.is_kept = part, False, True
        walker.evidence.note(rows.DISK_WAIT, trap.node)


@dataclass
class DiskError:
    """Lets a disk fail until its server has got an error, and then for ``for_ms``.

    The fault stays in force until the walk restarts the server, which may exit until then.
    """

    trap: Trap
    calls: Conditions
    writer: str
    for_ms: int
    refused: int = 0

    @property
    def words(self) -> str:
        trap = self.trap
        length = f"for {self.for_ms:,} ms" if self.for_ms else "for a moment"
        beginning = f", beginning {trap.words}" if trap.point else ""
        return f"{trap.node} {WAYS[trap.way].words} {length}{beginning}"

    async def begin(self, context: FaultContext) -> Resolved:
        disks, node, way = disks_of(context), self.trap.node, self.trap.way
        before, began_ns = (await disks.counts(node)).refused, context.seen.now()

        async def is_over() -> bool:
            self.refused = (await disks.counts(node)).refused - before
            if self.refused and context.seen.now() >= began_ns + self.for_ms * MILLISECOND:
                return True
            self.calls.write_again(self.writer, began_ns)
            return False

        trouble = DiskTrouble(
            full=way == "full", broken=way == "io-error", loses_sync=way == "lost-sync"
        )
        context.take(MAY_EXIT, (node,))
        await disks.trouble(node, trouble)
        await self.trap.remove()
        await until(is_over, ERROR_S + self.for_ms / 1000, 2 * MOMENT_S)
        await disks.trouble(node, DiskTrouble())
        return Resolved(self.words, {"nodes": (node,), "how": way})

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        if not self.refused:
            return Proof(False, f"no write or sync had to be refused at {self.trap.node}")
        return Proof(True, f"refused writes and syncs: {self.refused}")

    async def end(self, context: FaultContext) -> Proof:
        await disks_of(context).trouble(self.trap.node, DiskTrouble())
        return Proof(True, "the disk works again")


@dataclass
class Waiting:
    """Lets the operation in a trap wait.

    It is not confined to its node, because a leader whose disk hangs may block the cluster.
    """

    trap: Trap

    async def begin(self, context: FaultContext) -> Resolved:  # noqa: ARG002
        node = self.trap.node
        return Resolved(f"a file operation of {node} waits", {"nodes": (node,), "how": "slow"})

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        if not await self.trap.look():
            return Proof(False, f"{self.trap.node} did not reach its point")
        return Proof(True, f"it waited {self.trap.words}")

    async def end(self, context: FaultContext) -> Proof:  # noqa: ARG002
        await self.trap.remove()
        return Proof(True, "the disk is fast again")

"""Disks that refuse writes, are slow, or damage the stored data.

Most servers exit when a write fails, and some refuse to start with damaged data. Both are correct.
The fault restarts these servers when the disk works again. A server that is killed while its disk
is bad could not restart. So kills and disk faults never hit the same server at the same time.

After an error, the harness restarts the server, because cached data can hide a loss. If a server
refuses damaged data, the harness repairs the disk. If damage remains that can explain an outage,
the run is inconclusive.

``misdirect`` overwrites up to 512 bytes with other data of the file. A full disk still allows
removing, truncating and overwriting. Writes to mapped pages fail only at their sync. ``slow``
delays each sync by 10 to 500 ms. With ``read-error``, even reads of cached data fail, and a server
that reads nothing within 1 s is restarted to make it read.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Literal

from harness.core.capabilities.power import KeepsBackups
from harness.core.cluster import DiskControl, DiskCounts, DiskTrouble, HasDisks
from harness.core.errors import UsageError
from harness.core.faults import Effect, FaultRecord, FaultSpec, Proof
from harness.core.nemeses.names import FaultName
from harness.core.nemeses.values import FaultValue, Text, milliseconds
from harness.core.nemesis_values import shown_values
from harness.core.protocols import FaultContext, Resolved, Variant
from harness.core.units import MILLISECOND, show_ms
from harness.core.util.clock import here
from harness.core.util.reference_counts import MAY_EXIT_LATER
from harness.core.values import Value, freeze
from harness.nemesis.faults import (
    having,
    in_state,
    on_all,
    required,
    serving,
    state_of,
    until,
)
from harness.nemesis.intact import BEHIND, DAMAGED, ask_non_voters, leaves_majority, unrepaired
from harness.nemesis.planner import Draft, Family
from harness.nemesis.repair import Repair, accepts
from harness.nemesis.selectors import DOWN, few, minority
from harness.nemesis.servers import restart
from harness.nemesis.shortage import ONLY_SLOWER, CrashRiskFault, ShortageFault

AFTER_ERRORS_S = 0.7
"""How long a real server that has survived refused writes can write again before it is killed."""
FILL_S = 0.5
FILL_LIMIT_S = 10.0
"""How long a fault waits until a server with an empty disk has written some data.

Data can be damaged only while the server is down. So the fault starts the server, kills it after
:data:`FILL_S`, and repeats this until there is data.
"""
LONGEST_DRAWN_MS = 500
READ_S = 1.0
"""How long a server has to meet a read error before it is restarted, so that it reads its files."""
DAMAGES: Mapping[str, str] = {
    "flip": "bits flipped",
    "misdirect": "a block misdirected",
    "truncate": "a file truncated",
    "torn": "the end of a file torn",
}


def _in_files(pattern: str) -> str:
    return f", only {pattern}" if pattern else ""


def disks_of(context: FaultContext) -> DiskControl:
    """Returns the object that controls the cluster's disks.

    Raises:
        EnvironmentFailure: the cluster does not control its disks.
    """
    return required(context.cluster, HasDisks, "disk faults are not possible on these nodes").disks


@dataclass(kw_only=True)
class TroubleFault(ShortageFault):
    """Makes disks refuse writes or reads, sync slowly, or read and write slowly.

    Attributes:
        files: the pattern of the only files that the fault hits.
        is_given: whether the user has chosen ``slow_ms``. The proof then measures it.
        is_scripted: whether a test has injected the fault. The test then causes the reads itself.
    """

    how: Literal["full", "io-error", "read-only", "read-error", "lost-sync", "slow", "io"]
    slow_ms: int = 0
    kbytes_per_s: int = 0
    files: str = ""
    is_given: bool = False
    is_scripted: bool = False

    def __post_init__(self) -> None:
        super().__post_init__()
        self.trouble = DiskTrouble(
            slow_ns=self.slow_ms * MILLISECOND,
            full=self.how == "full",
            read_only=self.how == "read-only",
            broken=self.how == "io-error",
            bytes_per_s=self.kbytes_per_s << 10,
            loses_sync=self.how == "lost-sync",
            unreadable=self.how == "read-error",
            files=self.files,
        )
        self.first_counts: dict[str, DiskCounts] = {}
        if self.trouble == DiskTrouble(files=self.files):
            raise UsageError(f"fault disk: {self.how} needs slow_ms or kbytes_per_s")
        self.counter, self.counted, self.what = {
            "slow": ("slowed", "slow syncs", f"disk slow, {self.slow_ms} ms per sync"),
            "lost-sync": ("refused", "failed syncs that lost their data", "disk loses a sync"),
            "read-error": ("refused", "failed reads", "disk read-error"),
            "io": ("limited", "delayed disk requests", f"disk limited to {self.kbytes_per_s} kB/s"),
        }.get(self.how, ("refused", "refused writes", f"disk {self.how}"))
        self.what += _in_files(self.files)

    async def begin(self, context: FaultContext) -> Resolved:
        if self.how not in ONLY_SLOWER and context.seen.sets_pace:
            self.unaffected = "no write or sync had to be refused at"
            if self.trouble.full and not self.files:
                self.counted = "refused writes and reports of no free space"
        if self.trouble.unreadable:
            self.unaffected = "no file was read at"
        if self.files:
            self.unaffected = f"no file that matches {self.files} was hit at"
        resolved = await super().begin(context)
        if self.is_given and self.slow_ms > LONGEST_DRAWN_MS:  # Calls may then time out.
            resolved = replace(resolved, effects=having(self.nodes, Effect.INTERRUPTED))
        if self.trouble.unreadable and not self.is_scripted:
            resolved = replace(resolved, at_ns=here().monotonic_ns())
            await self._make_read(context)
        return resolved

    async def _make_read(self, context: FaultContext) -> None:
        """Restarts the servers that read nothing, because many read their files only then."""
        idle = await until(partial(self.not_affected, context), READ_S, none=True)
        idle = await in_state(context, idle, "running")
        await on_all(context.cluster.processes.kill, idle, "not killed")
        await on_all(context.cluster.processes.start, idle, "not restarted")

    async def prove(self, context: FaultContext) -> Proof:
        """Also measures a delay that the user has chosen, on the syncs that have ended."""
        proof = await super().prove(context)
        if not (self.is_given and proof.holds):
            return proof
        timed = timed_ns = 0
        for node, first in self.first_counts.items():
            counts = await disks_of(context).counts(node)
            timed += counts.timed - first.timed
            timed_ns += counts.timed_ns - first.timed_ns
        if not timed:
            return proof.plus("; none has ended yet")
        mean_ns = timed_ns // timed
        proof = proof.plus(f"; they took {show_ms(mean_ns)}", sync_ms=mean_ns // MILLISECOND)
        return replace(proof, holds=mean_ns >= self.trouble.slow_ns)

    async def limit(self, context: FaultContext, node: str, *, on: bool) -> None:
        if on and self.is_given:
            self.first_counts[node] = await disks_of(context).counts(node)
        await disks_of(context).trouble(node, self.trouble if on else DiskTrouble())

    async def count(self, context: FaultContext, node: str) -> int:
        return int(getattr(await disks_of(context).counts(node), self.counter))

    async def end(self, context: FaultContext) -> Proof:
        """Also restarts servers that survived an error, because their memory hides a loss."""
        try:
            if self.how not in ONLY_SLOWER and context.seen.sets_pace:
                hit = await in_state(context, filter(self.counts.get, self.counts), "running")
                if hit and not self.trouble.loses_sync:
                    await on_all(partial(self.limit, context, on=False), self.before)
                    await asyncio.sleep(AFTER_ERRORS_S)
                    hit = await in_state(context, hit, "running")
                await on_all(context.cluster.processes.kill, hit)
        finally:
            ended = await super().end(context)
        return ended


@dataclass(kw_only=True)
class DamageFault(CrashRiskFault):
    """Damages the stored data while the server is down.

    Attributes:
        asks_voters: False if the caller has already made sure that a majority stays intact.
        files: the pattern of the only files that may be damaged.
    """

    how: Literal["flip", "misdirect", "truncate", "torn"]
    asks_voters: bool = True
    files: str = ""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.damaged: dict[str, str] = {}
        """Node → the damaged place."""
        self.repaired: set[str] = set()
        self.was_read = False
        """Whether every server is known to have read its damaged data."""
        self.non_voters: frozenset[str] = frozenset()
        self.damaged_before: set[str] = set()
        """The nodes that may have further damage, which the backup of their disk has, too."""
        self.since_ns = 0
        """When the servers started with the damaged data."""
        self.is_over = False

    async def look(self, context: FaultContext) -> None:
        if self.asks_voters:
            self.non_voters = await ask_non_voters(context)

    def is_safe(self, context: FaultContext, nodes: Collection[str]) -> bool:
        # One or two nodes have none to spare. There, the user has asked for this fault by name.
        if not minority(len(context.cluster.nodes)):
            return True
        return leaves_majority(context, damaged=nodes, removed=self.non_voters)

    async def begin(self, context: FaultContext) -> Resolved:
        """Kills the selected servers, damages a file of each, and restarts them."""
        processes = context.cluster.processes
        await self.select(context, ("running", "stopped"), DOWN)
        self.damaged_before = {*unrepaired(context)}
        context.take(DAMAGED, self.nodes)
        context.take(MAY_EXIT_LATER, self.nodes)
        await on_all(processes.kill, self.nodes, "not killed")
        for node in self.nodes:
            where = await self._damage(context, node)
            if where is not None:
                self.damaged[node] = where
        self.since_ns = context.seen.now()
        await on_all(processes.start, self.nodes, "not restarted")
        what = f"disk: {DAMAGES[self.how]}{_in_files(self.files)}"
        return self.resolved(what, how=self.how, where=freeze(self.damaged))

    async def move(self, context: FaultContext, node: str) -> None:
        """Repairs the data of a server that has exited, damages another place, and restarts it."""
        disks = _backups_of(context)
        if disks and not await disks.is_damage_in_place(node):
            self.damaged_before.add(node)
        await disks_of(context).repair(node)
        self.damaged.pop(node, None)
        if (where := await self._damage(context, node)) is not None:
            self.damaged[node] = where
        await context.cluster.processes.start(node)

    async def _damage(self, context: FaultContext, node: str) -> str | None:
        """Damages a file of a node. Returns the damaged place, or None if the node has no data.

        Another fault may just have emptied the disk. Then the server first runs for a while, so
        that it writes something.
        """
        disks, processes = disks_of(context), context.cluster.processes
        loop = asyncio.get_running_loop()
        deadline = loop.time() + FILL_LIMIT_S
        if self.files:
            await disks.trouble(node, DiskTrouble(files=self.files))
        try:
            while (where := await disks.damage(node, self.how)) is None and loop.time() < deadline:
                await processes.start(node)
                await asyncio.sleep(FILL_S)
                await processes.kill(node)
        finally:
            if self.files:
                await disks.trouble(node, DiskTrouble())
        return where

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that data was damaged, and that each server has read the damaged data.

        A server has read it if it serves again, or if it has exited. A real server may also keep
        running and refuse all calls.
        """
        refused: list[str] = []
        served: set[str] = set()

        async def undecided() -> list[str]:
            nonlocal refused, served
            refused = await self.gone(context)
            served = await self._serving(context)
            return [node for node in self.damaged if node not in served.union(refused)]

        self.was_read = await self.wait(context, undecided)
        exited = refused
        if _backups_of(context):
            refused = [node for node in self.nodes if node not in served]
            self.was_read = self.was_read or not await in_state(context, refused, "stopped")
            context.effects.spans += having(refused, Effect.RESTARTED) if refused else ()
        figures: dict[str, Value] = {"refused": tuple(refused), "serving": tuple(sorted(served))}
        if not self.damaged:
            place = f" in {self.files}" if self.files else ""
            return Proof(False, f"there was no data to damage{place}", figures)
        if not self.was_read:
            return Proof(False, "it is unknown whether a server read the damaged data", figures)
        words = "; ".join(f"{node}: {where}" for node, where in self.damaged.items())
        accepted = [node for node in self.damaged if node not in refused]
        silent = [node for node in refused if node not in exited]
        words += f"; exited: {' '.join(exited)}" if exited else ""
        words += f"; does not serve: {' '.join(silent)}" if silent else ""
        words += f"; serves with it: {' '.join(accepted)}" if accepted else ""
        return Proof(True, words, figures)

    async def _serving(self, context: FaultContext) -> set[str]:
        if not _backups_of(context):
            return await serving(context, self.nodes)
        return {node for node in self.nodes if await accepts(context, node, self.since_ns)}

    async def end(self, context: FaultContext) -> Proof:
        """Repairs the data of the servers that have refused it, and restarts them.

        If it is unknown whether all servers have read their damaged data, the data of paused
        servers is repaired, too.
        """
        if disks := _backups_of(context):
            # At a second attempt, the backup may be that of a later fault.
            nodes, self.is_over = () if self.is_over else self.damaged, True
            await on_all(partial(self._repair, context, disks), nodes, "not repaired")
        else:
            states = ("gone",) if self.was_read else ("gone", "stopped")
            for node in self.nodes:
                if await state_of(context, node) in states:
                    await disks_of(context).repair(node)
                    self.repaired.add(node)
        left = self.damaged.keys() - self.repaired
        context.claims.of(DAMAGED).take(BEHIND, left)
        context.release(DAMAGED)
        context.release(MAY_EXIT_LATER, {*self.nodes} - left - self.damaged_before)
        done = "the disks work again"
        if disks and left:
            done = f"damage may be left at {' '.join(sorted(left))}"
        return await restart(context, await self.gone(context), done)

    async def _repair(self, context: FaultContext, disks: KeepsBackups, node: str) -> None:
        if await state_of(context, node) == "stopped":
            if not self.was_read:
                await disks.repair(node)
        elif not await accepts(context, node, self.since_ns):
            is_sound = await Repair(context, disks, node, self.since_ns).run()
            if is_sound:
                self.repaired.add(node)


def _backups_of(context: FaultContext) -> KeepsBackups | None:
    """The disks, if they keep backups and a history can show whether it is safe to restore one."""
    disks = getattr(context.cluster, "disks", None)
    return disks if context.seen.sets_pace and isinstance(disks, KeepsBackups) else None


class Disk(Family):
    """Makes the disks of one node or a minority fail.

    ``variants`` lists the kinds of failure. By default, they take turns.
    """

    name = capability = colour = "disk"
    letter = "F"
    injection = TroubleFault
    others = dict.fromkeys(DAMAGES, DamageFault)
    variants: Mapping[str, Variant] = {
        "flip": Variant("bits of a file flip while the server is down", damages=True),
        "misdirect": Variant(
            "a block of a file moves to another place while the server is down", damages=True
        ),
        # Only by name. A server cannot distinguish these two from a crash during a write, so it
        # forgets acknowledged data. Systems do not promise to survive that.
        "truncate": Variant("a file is cut short while the server is down", by_name=True),
        "torn": Variant("the end of a file becomes zeros while the server is down", by_name=True),
        "full": Variant("writes that need space fail, and so do syncs"),
        "io-error": Variant("every write fails: input/output error"),
        "read-only": Variant("every write fails: the file system is read-only"),
        "lost-sync": Variant(
            "one sync fails and loses its data; the next one succeeds", loses_unsynced=True
        ),
        "slow": Variant("every sync takes long"),
        "read-error": Variant("every read fails: input/output error", by_name=True),
    }
    takes: Mapping[str, FaultValue] = {
        "delay": FaultValue(
            "how much longer each sync takes",
            milliseconds(1, 600_000),
            "200ms",
            "slow_ms",
            variants=("slow",),
            implies="slow",
        ),
        "files": FaultValue(
            "hits only the files whose name or folder matches this pattern",
            Text("a pattern within the data folder", r"(?!\.{0,2}/|\.{1,2}$)[^\x00-\x1f]{1,200}"),
            "*.wal",
            "files",
        ),
    }

    def names_of(self, spec: FaultSpec, record: FaultRecord) -> Iterable[FaultName]:
        how, values = str(spec.params["how"]), shown_values(spec.params, self)
        stops = (span.start_ns < (record.healing_ns or 0) for span in record.spans(Effect.DOWN))
        if how == "read-error" and any(stops):  # A script would not restart the server.
            return ()
        return [FaultName(self.name, how, node, values) for node in record.hit]

    def with_values(
        self, drawn: Mapping[str, Value], given: Mapping[str, Value]
    ) -> Mapping[str, Value]:
        return {**drawn, **given, **({"is_given": True} if "slow_ms" in given else {})}

    def possible(self, nodes: int) -> list[str]:
        """Leaves out damage if the other nodes would be no majority."""
        return [it for it in super().possible(nodes) if minority(nodes) or it not in DAMAGES]

    def draw(self, draft: Draft) -> dict[str, Value]:
        wanted = draw_few(draft)
        if draft.variant == "slow":
            # 10 to 500 ms. Without the fault, a sync takes 0.5 to 5 ms.
            wanted["slow_ms"] = round(10 ** draft.rng.uniform(1, 2.7))
        return wanted


def draw_few(draft: Draft) -> dict[str, Value]:
    """Draws the parameters of a fault that hits one node, the leader or a minority."""
    who = draft.rng.choice(few(draft.nodes))
    return {"how": draft.variant, "who": who, "order": draft.order(), "gap_ms": 0}

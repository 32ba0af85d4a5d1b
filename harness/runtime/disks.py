"""Disks of real nodes. The agent creates them and injects their faults."""

from __future__ import annotations

import asyncio
import base64
import json
import zlib
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

from harness.agent.disk.disks import PART, RECORDING_S
from harness.core.capabilities.crash_states import CrashState, FileOperation, SavedLog
from harness.core.capabilities.marks import DiskMarks, MarkPeriod
from harness.core.capabilities.power import LostFiles
from harness.core.cluster import DiskCounts, DiskTrouble
from harness.core.cluster.disks import Aim
from harness.core.effects import Undone, damaged_name
from harness.core.errors import EnvironmentFailure
from harness.core.util.files import replace_file
from harness.runtime.transport import ANSWER_S, Agent

DATA = "data"
"""The folder in a node's home for data that the server must not lose.

The node's disk is mounted here, so disk faults affect only this folder.
"""
LISTING = "disk.txt"
"""The file in a node's home that lists what was on its disk at the end of the run."""


class Disks:
    """Injects disk faults by requests to the agent.

    Implements :class:`~harness.core.cluster.DiskControl` and
    :class:`~harness.core.capabilities.crash_states.RecordsFiles`.
    """

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._asking = asyncio.Lock()

    async def trouble(self, node: str, trouble: DiskTrouble) -> None:
        await self._agent.request("trouble", 2 * ANSWER_S, node=node, **asdict(trouble))

    async def counts(self, node: str) -> DiskCounts:
        return DiskCounts(**await self._agent.request("disk_counts", node=node))

    async def damage(self, node: str, how: str) -> str | None:
        answer = await self._agent.request("damage", node=node, how=how)
        where: str | None = answer["where"]
        return where

    async def stall(self, node: str, chance: float, spared: Collection[str] = ()) -> str | None:
        answer = await self._agent.request("stall", node=node, chance=chance, spared=sorted(spared))
        at: str | None = answer["at"]
        return at

    async def pass_points(self, node: str, count: int) -> None:
        await self._agent.request("pass_points", node=node, count=count)

    async def aim(self, node: str, aim: Aim) -> tuple[str | None, Mapping[str, int]]:
        answer = await self._agent.request("aim", node=node, **aim._asdict())
        return answer["at"], answer["reached"]

    async def hold_syncs(self, node: str, *, on: bool) -> None:
        await self._agent.request("hold_syncs", node=node, on=on)

    async def held_syncs(self, node: str) -> int:
        answer = await self._agent.request("syncs", node=node)
        return int(answer["held"])

    async def repair(self, node: str) -> None:
        await self._agent.request("repair", node=node)

    async def is_damage_in_place(self, node: str) -> bool:
        answer = await self._agent.request("damage_in_place", node=node)
        return bool(answer["in_place"])

    async def restore(self, node: str) -> None:
        await self._agent.request("restore_backup", node=node)

    async def end_set_up(self, *, settled: bool = False) -> None:
        await self._agent.request("end_set_up", RECORDING_S, settled=settled)

    async def last_loss(self, node: str) -> LostFiles:
        answer = await self._agent.request("last_loss", node=node)
        lost = LostFiles(*(answer[it] for it in LostFiles._fields))
        operations = tuple(Undone(*kind) for kind in answer["operations"])
        broken = tuple((path, how) for path, how in lost.broken)
        return lost._replace(operations=operations, emptied=tuple(lost.emptied), broken=broken)

    async def add_syncs(self, names: Collection[str]) -> None:
        await self._agent.request("add_syncs", names=[*names])

    async def keep_crashes(self, *, has_sockets: bool, may_lose_writes: bool) -> None:
        await self._agent.request(
            "keep_crashes", has_sockets=has_sockets, may_lose_writes=may_lose_writes
        )

    async def repair_crash(self, node: str, message: str, *, is_new: bool) -> str:
        answer = await self._agent.request(
            "repair_crash", RECORDING_S, node=node, message=message, is_new=is_new
        )
        return str(answer["words"])

    async def record(self, node: str, archive: bytes | None = None) -> None:
        text = None if archive is None else base64.b64encode(archive).decode()
        await self._ask(node, "record", archive=text)

    async def save_log(self, node: str, log: str, since: int = 0) -> SavedLog:
        operations, first, now_ns = await self._ask(node, "save_log", log=log, since=since)
        return SavedLog([*map(FileOperation._make, operations)], first, now_ns)

    async def crash_states(self, node: str, log: str, since: int, until: int) -> list[CrashState]:
        states = await self._ask(node, "crash_states", log=log, since=since, until=until)
        return [*map(CrashState._make, states)]

    async def return_to(
        self,
        node: str,
        log: str,
        state: CrashState,
        synced: Collection[str] = (),
        *,
        is_early: bool = False,
    ) -> None:
        await self._ask(
            node, "return_to", log=log, state=state, synced=[*synced], is_early=is_early
        )

    async def fates(
        self,
        node: str,
        log: str,
        state: CrashState,
        synced: Collection[str] = (),
        *,
        is_early: bool = False,
    ) -> dict[int, str]:
        return dict(
            await self._ask(
                node, "fates", log=log, state=state, synced=[*synced], is_early=is_early
            )
        )

    async def fail(self, node: str, name: str, skip: int, how: str) -> None:
        await self._ask(node, "fail", name=name, skip=skip, how=how)

    async def archive(self, node: str) -> bytes:
        return base64.b64decode(await self._ask(node, "archive"))

    async def inodes(self, node: str) -> dict[str, int]:
        return dict(await self._ask(node, "inodes"))

    async def watch_marks(self, node: str) -> None:
        await self._ask(node, "watch_marks")

    async def seen_marks(self, node: str) -> DiskMarks:
        seen = await self._ask(node, "seen_marks")
        return DiskMarks(tuple(map(MarkPeriod._make, seen["sightings"])), seen["until_ns"])

    async def suspects(self, node: str) -> dict[str, str]:
        """See :meth:`harness.agent.disk.node_disk.NodeDisk.suspects`."""
        return dict(await self._ask(node, "suspects"))

    async def _ask(self, node: str, method: str, **arguments: object) -> Any:
        """See :meth:`harness.agent.disk.disks.Disks.ask_in_parts`."""
        request = partial(self._agent.request, "recording", RECORDING_S, node=node)
        text = json.dumps(arguments)
        *earlier, last = range(0, len(text), PART)
        async with self._asking:
            for at in earlier:
                await request(at=at, part=text[at : at + PART])
            parts = [(await request(at=last, part=text[last:], method=method))["part"]]
            while len(parts[-1]) == PART:
                parts.append((await request())["part"])
        return json.loads("".join(parts))


async def mount(agent: Agent, inside: Mapping[str, str]) -> str:
    """Mounts a separate disk for each node at the path ``inside[node]``, which is an empty folder.

    Returns a line for the user that describes the disks.

    Raises:
        EnvironmentFailure: the agent cannot create disks here.
    """
    await agent.request("disks", inside=dict(inside))
    return f"disks: a file system in memory for each node's {DATA}"


async def save_listing(agent: Agent, folder: Path, prefix: str = f"{DATA}/") -> None:
    """Writes a list of the files on each node's disk to the node's home, and the broken ones.

    Does nothing if the agent has ended.
    """
    with suppress(EnvironmentFailure, OSError):
        answer = await agent.request("listing")
        for node, files in answer["nodes"].items():
            lines = [f"{size:>12}  {prefix}{path}" for path, size in files]
            text = "".join(f"{line}\n" for line in lines)
            (folder / node / LISTING).write_text(text, "utf-8", "surrogateescape")
            for path, packed in (await Disks(agent).suspects(node)).items():
                # A server's data may have secrets.
                content = zlib.decompress(base64.b64decode(packed))
                replace_file(folder / node / damaged_name(path), content, private=True)

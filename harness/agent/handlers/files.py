"""The requests that change the files and the disks of nodes."""

from __future__ import annotations

import asyncio
import signal
import time
from pathlib import Path
from typing import Any

from harness.agent import machines
from harness.agent.disk import copies, disks, temporary
from harness.agent.handlers.servers import ServerHandlers
from harness.agent.handlers.state import Answer
from harness.agent.network import old_sockets
from harness.agent.servers import processes
from harness.agent.tools import Refused

SYNC_POLLS = 50
"""How many times to look for a sync in progress before a power loss, at intervals of 2 ms."""


class FileHandlers(ServerHandlers):
    """Controls the data folders and the disks. A power loss also kills the server."""

    def _do_wipe(self, node: str, keep: list[str]) -> Answer:
        """Empties the node's home, except ``log.txt`` and ``keep``.

        The server must not run. Returns the deleted ``bytes``.
        """
        machine = self._machine(node)
        if machines.server_processes(machine):
            raise Refused(f"{node} cannot be wiped while its server runs")
        kept, removed = {processes.LOG, *keep}, 0
        if self._disks is not None:
            # The folder on which the disk is mounted must stay. In a container the mount may not be
            # visible from here, so the folder looks like an ordinary one.
            removed = self._disks.ask(node, "wipe")
            kept.add(Path(self._disks.mount_points[node]).name)
        elif (data := machine.home / "data").is_dir() and not data.is_symlink():
            # A server may rely on this folder, as it does at its first start.
            removed = machines.remove_content(data, set())
            kept.add(data.name)
        return {"bytes": removed + machines.remove_content(machine.home, kept)}

    def _do_copy(self, source: str | None, to: str, moves: dict[str, str], written: bool) -> Answer:
        """Copies a bind mount with its owners.

        ``moves`` maps old subnets to new ones. Returns ``done``: ``copied``, ``missing``, ``too
        large`` or ``kept``.
        """
        original = Path(source) if source else None
        return {"done": copies.copy(original, Path(to), moves, written=written)}

    def _do_folders(self, modes: dict[str, int]) -> None:
        """Creates the folders that are missing."""
        for path, mode in modes.items():
            copies.make_folder(Path(path), mode)

    async def _do_reset(self, node: str, folders: list[tuple[str, str]]) -> Answer:
        """Replaces the content of data folders by a synced copy. Returns the removed ``bytes``."""
        removed = await asyncio.to_thread(copies.reset, [(Path(a), Path(b)) for a, b in folders])
        if self._disks is not None:
            self._disks.ask(node, "settle_all")
        return {"bytes": removed}

    def _do_disks(self, inside: dict[str, str]) -> None:
        """Mounts an in-memory file system in each node.

        For a node that is not known yet, the path is in the agent. Possible once.
        """
        if self._disks is not None:
            raise Refused("the disks exist already")
        self._disks = disks.Disks(list(self._machines.values()), inside)
        old_sockets.prepare(self._machines.values())

    def _do_trouble(self, node: str, **faults: Any) -> None:
        """Replaces the disk's faults."""
        self._ask_disk(node, "obey", **faults)

    def _do_disk_counts(self, node: str) -> Answer:
        """Returns how many operations were ``refused``, ``slowed`` or ``limited``.

        ``timed`` slow syncs have ended, and took ``timed_ns`` in all.
        """
        counts = self._ask_disk(node, "counts") + self._ask_disk(node, "sync_times")
        answer = dict(zip(("refused", "slowed", "limited", "timed", "timed_ns"), counts))
        return {**answer, "first_refused": self._ask_disk(node, "first_refused")}

    def _do_damage(self, node: str, how: str) -> Answer:
        """Damages a file while the server does not run.

        Returns ``where``, or null if the disk is empty.
        """
        return {"where": self._ask_disk(node, "damage", how=how)}

    def _do_stall(self, node: str, chance: float, spared: list[str]) -> Answer:
        """Leaves a change of a file unanswered with this ``chance``, and then all later ones.

        Returns ``at``, the point between two file operations at which the server waits, or null. A
        ``chance`` of 0 ends this.
        """
        return {"at": self._ask_disk(node, "stall", chance=chance, spared=spared)}

    def _do_pass_points(self, node: str, count: int) -> Answer:
        """Lets the server pass ``count`` points before it may stall."""
        self._ask_disk(node, "pass_points", count=count)
        return {}

    def _do_aim(self, node: str, **aim: object) -> Answer:
        """Like ``stall``, for chosen points. Also returns how often each point was ``reached``."""
        at, reached = self._ask_disk(node, "aim", **aim)
        return {"at": at, "reached": reached}

    def _do_hold_syncs(self, node: str, on: bool) -> None:
        """Holds or releases all syncs."""
        self._ask_disk(node, "hold", on=on)

    def _do_syncs(self, node: str) -> Answer:
        """Returns how many syncs are ``waiting``, were ``held`` and have ``finished``."""
        return dict(self._ask_disk(node, "syncs"))

    def _do_repair(self, node: str) -> None:
        """Undoes each damage that was not overwritten."""
        self._ask_disk(node, "repair")

    def _do_damage_in_place(self, node: str) -> Answer:
        """Returns whether the last damage is still ``in_place``."""
        return {"in_place": self._ask_disk(node, "is_damage_in_place")}

    def _do_restore_backup(self, node: str) -> None:
        """Restores all files as they were before the last damage."""
        self._ask_disk(node, "restore")

    async def _do_power_off(self, node: str) -> Answer:
        """Simulates a power loss: kills the server and loses data that was not synced.

        Waits a short time for a sync to begin, because most data is at risk during a sync. If
        the server writes during its syncs, it first gets the chance to acknowledge such a write.
        """
        is_waiting = self._ask_disk(node, "aim_at_overlap")
        while is_waiting:
            await asyncio.sleep(0.005)
            is_waiting = self._ask_disk(node, "awaits_overlap")
        for _ in range(SYNC_POLLS):
            if self._ask_disk(node, "hold_syncs"):
                break
            await asyncio.sleep(0.002)
        # Otherwise some of the server's processes would notice that others have died.
        processes.send(self._server(node)(), signal.SIGSTOP)
        killing = asyncio.create_task(self._do_kill(node))
        await asyncio.sleep(0)
        # A process that waits for its disk cannot die before the disk has answered.
        self._ask_disk(node, "fail_syncs")
        await killing
        settled = time.monotonic() + 0.02  # The disk may learn of a last sync(2) late.
        self._forget_sockets(node)
        await asyncio.sleep(settled - time.monotonic())
        return {"lost": self._ask_disk(node, "lose_power")}

    def _forget_sockets(self, node: str) -> None:
        old_sockets.remove(self._machine(node))
        temporary.remove_sockets(node)

    def _do_last_loss(self, node: str) -> Answer:
        """Returns ``words`` about what the last power loss has undone.

        Also returns the lost files ``of_first_start``, and whether the disk ``was_used``.
        """
        return dict(self._ask_disk(node, "last_loss"))

    def _do_end_set_up(self, settled: bool) -> None:
        """Makes the files of start scripts durable, or with ``settled`` all files."""
        if self._disks is not None:
            for node in self._disks.mount_points:
                self._disks.ask(node, "end_set_up", settled=settled)
                self._note_report_paths(node)

    def _do_add_syncs(self, names: list[str]) -> None:
        """Lets all disks make these syncs, which the servers omit."""
        if self._disks is not None:
            for node in self._disks.mount_points:
                self._disks.ask(node, "add_syncs", names=names)

    def _do_keep_crashes(self, has_sockets: bool, may_lose_writes: bool) -> None:
        """Lets all disks remember what they need for ``repair_crash``."""
        if self._disks is not None:
            for node in self._disks.mount_points:
                self._disks.ask(
                    node, "keep_crashes", has_sockets=has_sockets, may_lose_writes=may_lose_writes
                )

    def _do_repair_crash(self, node: str, message: str, is_new: bool) -> Answer:
        """Gives a server that does not start other files, and returns ``words`` about them."""
        return {"words": self._ask_disk(node, "repair_crash", message=message, is_new=is_new)}

    def _do_recording(self, node: str, at: int = 0, part: str = "", method: str = "") -> Answer:
        """Takes a part of a request about a disk's log, and returns a ``part`` of the answer."""
        if self._disks is None:
            raise Refused("there are no disks yet: send the request 'disks' first")
        if method == "return_to":
            # The sockets are from a later time than the files. They go while the answer is on its
            # way, and so before the next start.
            asyncio.get_running_loop().call_soon(self._forget_sockets, node)
        return {"part": self._disks.ask_in_parts(node, at, part, method)}

    def _do_listing(self) -> Answer:
        """Returns the files on each disk: ``nodes`` {node: [[path, size], …]}."""
        if self._disks is None:
            return {"nodes": {}}
        return {"nodes": {node: self._ask_disk(node, "listing") for node in self._machines}}

"""Records what has to be undone on a machine of the user, and undoes it.

The journal is a file, so that another process can finish the work of a killed agent: the guardian,
the next run, or ``harness clean``. It is locked while its agent or its guardian lives, and is
removed when everything is undone.
"""

from __future__ import annotations

import fcntl
import json
import os
import stat
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness.agent.network import rules
from harness.agent.network.tc import devices
from harness.agent.servers import limits, services
from harness.agent.servers.processes import SignalFailed
from harness.agent.tools import Refused, ToolFailed

RULES, LIMITS, PAUSE, KILL, EXIT, SERVER = _ORDER = (
    "firewall rules",
    "limits",
    "pause",
    "kill",
    "possible exit",
    "server",
)
"""The kinds of entries, in the order in which they are undone."""

_FOLDERS = ("/run", "/tmp", "/dev/shm")
_PREFIX, _SUFFIX = "quorum-harness-", ".journal"


class Journal:
    """An open and locked journal. Each line sets or removes the entry for one kind and one node."""

    def __init__(self, descriptor: int, path: Path) -> None:
        self._descriptor, self._path = descriptor, path

    @classmethod
    def create(cls) -> Journal:
        """Creates an empty journal.

        Raises:
            OSError: there is no folder for it.
        """
        folder = next((it for it in _FOLDERS if os.access(it, os.W_OK)), _FOLDERS[-1])
        descriptor, path = tempfile.mkstemp(_SUFFIX, _PREFIX, folder)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        fcntl.fcntl(descriptor, fcntl.F_SETFL, os.O_APPEND)
        return cls(descriptor, Path(path))

    @classmethod
    def lost(cls) -> Iterator[Journal]:
        """The journals whose agent and guardian have ended.

        Files of other users are ignored, because a journal can contain a command.
        """
        for path in (it for top in _FOLDERS for it in Path(top).glob(f"{_PREFIX}*{_SUFFIX}")):
            try:
                descriptor = os.open(path, os.O_RDWR | os.O_APPEND | os.O_NOFOLLOW | os.O_NONBLOCK)
            except OSError:
                continue
            try:
                status = os.fstat(descriptor)
                if stat.S_ISREG(status.st_mode) and status.st_uid == os.geteuid():
                    with suppress(BlockingIOError):
                        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                        yield cls(descriptor, path)
            finally:
                os.close(descriptor)

    def record(self, kind: str, node: str, data: Any) -> None:
        """Stores how to undo something. Call this before the change, and with None after its end.

        ``data`` describes the node's service, or for :data:`LIMITS` the earlier settings. For
        :data:`KILL` it also has the arguments of :meth:`.Service.revive`.
        """
        os.write(self._descriptor, json.dumps([kind, node, data]).encode() + b"\n")

    def entries(self) -> list[tuple[str, str, Any]]:
        """What is not undone yet, as (kind, node, data)."""
        # The last item is empty, or an incomplete line whose change never began.
        lines = os.pread(self._descriptor, os.fstat(self._descriptor).st_size, 0).split(b"\n")[:-1]
        latest = {(kind, node): data for kind, node, data in map(json.loads, lines)}
        found = [(kind, node, data) for (kind, node), data in latest.items() if data is not None]
        return sorted(found, key=lambda entry: _ORDER.index(entry[0]))

    async def undo(self) -> list[str]:
        """Undoes all entries and removes the file. Returns what failed; then the file stays."""
        failures = []
        for kind, node, data in self.entries():
            try:
                await _undo(kind, data)
            except (Refused, ToolFailed, SignalFailed, OSError) as error:
                failures.append(f"{kind} of {node} ({error})")
            else:
                self.record(kind, node, None)
        if not failures:
            self._path.unlink(missing_ok=True)
        return failures


async def _undo(kind: str, data: Any) -> None:
    if kind == LIMITS:
        limits.restore(*data)
        return
    signalled, is_starting = data.pop("signalled", ()), data.pop("is_starting", False)
    service = services.make(data)
    if kind == RULES:
        try:
            netns = service.open_network()
        except (Refused, FileNotFoundError):
            return  # the rules have vanished with their namespace
        try:
            rules.remove_all([netns])
            devices.remove_all(netns)
        finally:
            os.close(netns)
    elif kind == PAUSE:
        await service.resume()
    elif kind == SERVER:
        await service.remove()
    elif kind == KILL or not service.processes():
        await service.revive(signalled, is_starting=is_starting)

"""Tells whether a server can have got a request, and so whether its changes may be promises."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from harness.agent.machines import socket_inodes

_LISTENING = "0A"


class Contact:
    """Looks at the sockets of one node. Those of the harness do not count."""

    def __init__(self) -> None:
        self._foreign = {0}
        """A connection that no process has accepted has the inode 0."""

    def is_possible(self, thread: int) -> bool:
        """Whether the node of a thread has more than ports that only listen. In doubt, it has."""
        try:
            sockets = {*_open_sockets(thread)} - self._foreign
            if sockets and sockets & socket_inodes(_processes_beside(thread)):
                return True
        except OSError:
            return True
        self._foreign |= sockets
        return False


def _open_sockets(thread: int) -> Iterator[int]:
    """The connections of a named Unix socket belong to the network of their client."""

    def rows(table: str) -> list[list[str]]:
        path = Path(f"/proc/{thread}/net/{table}")
        if table.endswith("6") and not path.exists():
            return []
        return [line.split() for line in path.read_text(errors="replace").splitlines()[1:]]

    yield from (int(row[9]) for row in rows("tcp") + rows("tcp6") if row[3] != _LISTENING)
    yield from (int(row[9]) for row in rows("udp") + rows("udp6"))
    yield from (int(row[6]) for row in rows("unix") if row[7:])


def _processes_beside(thread: int) -> Iterator[int]:
    """The processes in its network namespace."""
    network = Path(f"/proc/{thread}/ns/net").readlink()
    for link in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # It has ended.
            if (link / "ns/net").readlink() == network:
                yield int(link.name)

"""A server with registers and lists that PySyncObj replicates.

A client sends one JSON object per line, ``{"f": "write", "key": …, "value": …}``, and gets one JSON
object as the answer. The answer has ``ok`` with the result, ``fail`` with a reason if the request
was certainly not done, or ``unknown``.
"""

from __future__ import annotations

import json
import sys
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Any

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, SyncObjException, replicated

CLIENT_PORT, PEER_PORT = 7000, 4321
LIMIT_S = 4
REFUSED = (
    FAIL_REASON.QUEUE_FULL,
    FAIL_REASON.MISSING_LEADER,
    FAIL_REASON.NOT_LEADER,  # the node to which the command was forwarded does not lead
    FAIL_REASON.DISCARDED,  # the command's place in the log has another command
    FAIL_REASON.REQUEST_DENIED,
)
"""Errors after which a command is certainly not carried out.

``LEADER_CHANGED`` is not one of them, because the previous leader may have replicated the command.
"""


class Registers(SyncObj):  # type: ignore[misc]  # it has no types
    """The replicated registers and lists."""

    held: dict[str, Any]

    def __init__(self, me: str, others: list[str], journal: str | None) -> None:
        often = {"connectionRetryTime": 0.3, "raftMinTimeout": 0.4, "raftMaxTimeout": 1.0}
        # The library shortens its journal after a snapshot, even if that is only in memory.
        files = {"journalFile": journal, "fullDumpFile": journal and f"{journal}.dump"}
        super().__init__(me, others, SyncObjConf(**files, **often))
        # Snapshots have only later attributes. The library's thread may have loaded one already.
        self.__dict__.setdefault("held", {})

    @replicated  # type: ignore[untyped-decorator]
    def write(self, key: str, value: Any) -> None:
        """Sets a register."""
        self.held[key] = value

    @replicated  # type: ignore[untyped-decorator]
    def append(self, key: str, element: Any) -> None:
        """Appends to a list. It makes a copy, because another thread may be sending the list."""
        self.held[key] = (*self.held.get(key, ()), element)

    @replicated  # type: ignore[untyped-decorator]
    def cas(self, key: str, change: tuple[Any, Any]) -> bool:
        """Sets a register to a new value if it has the expected one. Returns whether it did.

        ``change`` is the expected value and the new one.
        """
        old, new = change
        if self.held.get(key) != old:
            return False
        self.held[key] = new
        return True

    @replicated  # type: ignore[untyped-decorator]
    def read(self, key: str, _: None) -> Any:
        """The value of a register or a list, after all earlier writes were applied."""
        return self.held.get(key)


class Handler(StreamRequestHandler):
    """The connection of one client."""

    registers: Registers

    def handle(self) -> None:
        """Answers requests until the client closes the connection."""
        for line in self.rfile:
            self.wfile.write(json.dumps(self.answer(**json.loads(line))).encode() + b"\n")

    def answer(self, f: str, key: str, value: Any) -> dict[str, Any]:
        """The answer to a request."""
        if f == "leader":
            leader = self.registers.getStatus()["leader"]
            return {"ok": str(leader) if leader else ""}
        if f == "look":
            return {"ok": self.registers.held.get(key)}
        try:
            act = getattr(self.registers, f)
            return {"ok": act(key, value, sync=True, timeout=LIMIT_S)}
        except SyncObjException as error:
            refused = error.errorCode in REFUSED
            return {"fail" if refused else "unknown": f"error {error.errorCode}"}


def main(me: str, others: str, journal: str) -> None:
    """Starts the server."""
    peers = [f"{other}:{PEER_PORT}" for other in others.split(",") if other]
    Handler.registers = Registers(f"{me}:{PEER_PORT}", peers, journal or None)
    ThreadingTCPServer.allow_reuse_address = ThreadingTCPServer.daemon_threads = True
    ThreadingTCPServer((me, CLIENT_PORT), Handler).serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])

"""A client for OVSDB (RFC 7047). It reads only at the leader, because followers may lag."""

import json
import socket
from contextlib import suppress
from typing import Any

import harness


class Ovsdb:
    def __init__(self, node: harness.Node) -> None:
        self.socket, self.received = socket.create_connection(node.address(6640), timeout=5), ""

    def add(self, key: str, element: int) -> None:
        self._transact(
            "test", {"op": "insert", "table": "pairs", "row": {"key": key, "value": element}}
        )

    def read(self, key: str) -> object:
        if self.leader():
            rows = self._select("test", "pairs", ["key", "==", key], ["value"])
            if self.leader():
                return [row["value"] for row in rows]
        raise harness.Failed("not the leader")

    def leader(self) -> object:
        rows = self._select("_Server", "Database", ["name", "==", "test"], ["leader", "connected"])
        return rows == [{"leader": True, "connected": True}]

    def close(self) -> None:
        self.socket.close()

    def _select(self, database: str, table: str, condition: list[str], columns: list[str]) -> Any:
        return self._transact(
            database, {"op": "select", "table": table, "where": [condition], "columns": columns}
        )["rows"]

    def _transact(self, database: str, operation: dict[str, object]) -> Any:
        self._send(id=0, method="transact", params=[database, operation])
        while (message := self._receive()).get("method") == "echo":
            self._send(id=message["id"], result=message["params"], error=None)
        if message.get("error") or any("error" in result for result in message["result"]):
            raise RuntimeError(message.get("error") or message["result"])
        return message["result"][0]

    def _send(self, **message: object) -> None:
        self.socket.sendall(json.dumps(message).encode())

    def _receive(self) -> Any:
        while True:
            with suppress(json.JSONDecodeError):
                message, end = json.JSONDecoder().raw_decode(self.received)
                self.received = self.received[end:]
                return message
            if not (data := self.socket.recv(1 << 20)):
                raise ConnectionResetError("the server closed the connection")
            self.received += data.decode()

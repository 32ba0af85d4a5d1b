"""A client for registers and sets in OVSDB (RFC 7047). Like OVN's tools, it uses the leader."""

import json
import socket
from contextlib import suppress
from typing import Any

import harness

# A transaction without a write may read old data. So each read also replaces a row.
MARK = [
    {"op": "delete", "table": "marks", "where": []},
    {"op": "insert", "table": "marks", "row": {}},
]


def on_key(op: str, table: str, key: str, **more: object) -> dict[str, object]:
    """An operation on the rows of a key."""
    return {"op": op, "table": table, "where": [["key", "==", key]], **more}


def insert(table: str, key: str, value: str) -> dict[str, object]:
    """An operation that adds a row."""
    return {"op": "insert", "table": table, "row": {"key": key, "value": value}}


class Ovsdb:
    value_type = str

    def __init__(self, node: harness.Node) -> None:
        self.socket, self.received = socket.create_connection(node.address(6640), timeout=5), ""

    def read(self, key: str) -> object:
        selects = [on_key("select", table, key) for table in ("registers", "elements")]
        registers, elements, *_ = self._transact(*selects, *MARK)
        if registers["rows"]:
            return registers["rows"][0]["value"]
        return [row["value"] for row in elements["rows"]] or None

    def write(self, key: str, value: str) -> None:
        self._transact(on_key("delete", "registers", key), insert("registers", key, value))

    def delete(self, key: str) -> None:
        self._transact(on_key("delete", "registers", key), *MARK)

    def cas(self, key: str, old: str | None, new: str) -> bool:
        rows = [] if old is None else [{"value": old}]
        wait = on_key("wait", "registers", key, columns=["value"], until="==", rows=rows, timeout=0)
        self._transact(wait, on_key("delete", "registers", key), insert("registers", key, new))
        return True

    def add(self, key: str, element: str) -> None:
        self._transact(insert("elements", key, element))

    def leader(self) -> bool:
        where, columns = [["name", "==", "test"]], ["leader", "connected"]
        select = {"op": "select", "table": "Database", "where": where, "columns": columns}
        return bool(self._call("_Server", select)[0]["rows"] == [dict.fromkeys(columns, True)])

    def settings(self) -> dict[str, str]:
        return {"calls": "at the leader", "reads": "together with a write", "retries": "none"}

    def close(self) -> None:
        self.socket.close()

    def _transact(self, *operations: object) -> Any:
        if not self.leader():
            raise harness.Failed("not the leader")
        return self._call("test", *operations)

    def _call(self, database: str, *operations: object) -> Any:
        self._send(id=0, method="transact", params=[database, *operations])
        while (message := self._receive()).get("method") == "echo":
            self._send(id=message["id"], result=message["params"], error=None)
        if message.get("error"):
            raise RuntimeError(message["error"])
        errors = [result for result in message["result"] if result and "error" in result]
        if errors and errors[0]["error"] == "timed out":
            # This is not a mismatch, because the server may have compared with old data.
            raise harness.Failed("the condition did not hold")
        if errors:
            raise RuntimeError(errors)
        return message["result"]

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

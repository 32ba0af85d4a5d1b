"""A linearizable key-value store on OVSDB (RFC 7047), for the client and the proofs.

OVSDB answers a transaction that changes nothing from the node's own copy. So each operation also
increments a counter, the barrier. The leader accepts a change only if it is based on the newest
entry of the log.
"""

import json
import re
import socket
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

Json = dict[str, Any]
BARRIER = {"op": "mutate", "table": "barrier", "where": [], "mutations": [["count", "+=", 1]]}
ATTEMPTS = 20


class ConflictError(OSError):
    """Another client changed the key first, so the operation has no effect."""


def messages(stream: socket.socket) -> Iterator[Json]:
    text = ""
    while data := stream.recv(1 << 20):
        text += data.decode()
        while text:
            try:
                message, end = json.JSONDecoder().raw_decode(text)
            except json.JSONDecodeError:
                break
            text = text[end:]
            yield message


class Connection:
    def __init__(self, stream: socket.socket) -> None:
        self.stream, self.messages = stream, messages(stream)

    def call(self, method: str, *params: object) -> Any:
        self._send(id=0, method=method, params=params)
        for message in self.messages:
            if message.get("method") == "echo":
                self._send(id=message["id"], result=message["params"], error=None)
            elif message.get("error"):
                raise OSError(message["error"])
            else:
                return message["result"]
        raise ConnectionResetError("The server closed the connection.")

    def close(self) -> None:
        self.stream.close()

    def _send(self, **message: object) -> None:
        self.stream.sendall(json.dumps(message).encode())


def on_key(op: str, key: str, **members: object) -> Json:
    return {"op": op, "table": "pairs", "where": [["key", "==", key]], **members}


def row(value: object) -> Json:
    return {"value": json.dumps(value)}


def value_of(selected: Json) -> Any:
    return json.loads(selected["rows"][0]["value"]) if selected["rows"] else None


class Store:
    """Calls one node. ``connect`` opens its socket ``data`` or ``control``."""

    def __init__(self, connect: Callable[[str], socket.socket]) -> None:
        self._connect, self._connection = connect, Connection(connect("data"))

    def read(self, key: str) -> Any:
        return value_of(self._commit(on_key("select", key, columns=["value"])))

    def write(self, key: str, value: object) -> None:
        if not self._commit(on_key("update", key, row=row(value)))["count"]:
            self._modify(key, lambda _: value)

    def cas(self, key: str, old: object, new: object) -> bool:
        if old is not None:
            update = on_key("update", key, row=row(new))
            update["where"].append(["value", "==", json.dumps(old)])
            return bool(self._commit(update)["count"])
        while self.read(key) is None:
            if self._replace(key, None, new):
                return True
        return False

    def delete(self, key: str) -> None:
        self._commit(on_key("delete", key))

    def append(self, key: str, element: object) -> None:
        self._modify(key, lambda elements: [*(elements or []), element])

    def leader(self) -> bool:
        select = {"op": "select", "table": "Database", "where": [["name", "==", "store"]]}
        (result,) = self._connection.call("transact", "_Server", select | {"columns": ["leader"]})
        return bool(result["rows"] == [{"leader": True}])

    def members(self) -> list[str]:
        # The status also shows a change that is not committed yet.
        before = self._addresses()
        self._commit()
        if before != self._addresses():
            raise OSError("The members are changing.")
        return before

    def compact(self) -> None:
        try:
            self._control("ovsdb-server/compact", "store")
        except OSError as error:
            if "duplicate snapshot" not in str(error):
                raise

    def create_barrier(self) -> None:
        if not self._transact(BARRIER)[0]["count"]:
            self._transact({"op": "insert", "table": "barrier", "row": {"count": 1}})

    def kick(self, address: str) -> None:
        self._control("cluster/kick", "store", address)

    def step_down(self) -> None:
        self._control("cluster/failure-test", "transfer-leadership")

    def close(self) -> None:
        self._connection.close()

    def _addresses(self) -> list[str]:
        servers = self._control("cluster/status", "store").partition("Servers:")[2]
        return sorted(re.findall(r" at (\S+)\)", servers))

    def _control(self, command: str, *arguments: str) -> Any:
        with closing(Connection(self._connect("control"))) as connection:
            return connection.call(command, *arguments)

    def _modify(self, key: str, change: Callable[[Any], object]) -> None:
        for _ in range(ATTEMPTS):
            # This read may be stale, because the replacement checks it.
            old = value_of(self._transact(on_key("select", key, columns=["value"]))[0])
            if self._replace(key, old, change(old)):
                return
        raise ConflictError("Other clients kept changing the key.")

    def _replace(self, key: str, old: object, new: object) -> bool:
        if old is None:
            rows, change = [], {"op": "insert", "table": "pairs", "row": row(new) | {"key": key}}
        else:
            rows, change = [row(old)], on_key("update", key, row=row(new))
        check = on_key("wait", key, columns=["value"], until="==", rows=rows, timeout=0)
        try:
            self._commit(check, change)
        except ConflictError:
            return False
        return True

    def _commit(self, *operations: Json) -> Any:
        results = self._transact(BARRIER, *operations)
        if not results[0]["count"]:
            raise OSError("The node does not have the barrier yet.")
        return results[-1]

    def _transact(self, *operations: Json) -> Any:
        results = self._connection.call("transact", "store", *operations)
        for result in results:
            if "error" in result:
                raise (ConflictError if result["error"] == "timed out" else OSError)(result)
        return results

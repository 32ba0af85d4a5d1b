"""A client for dqlite's wire protocol. Only the leader accepts its calls.

dqlite documents that a transaction without a write may read old data. So each transaction writes.
"""

import io
import json
import socket
import struct
from collections.abc import Iterable
from functools import cached_property
from typing import Any

import harness

LEADER, OPEN, EXECUTE, QUERY, ADD, ASSIGN, REMOVE, CLUSTER, TRANSFER = (
    0,
    3,
    8,
    9,
    12,
    13,
    14,
    16,
    17,
)
VOTER = 0
MORE_ROWS = b"\xee" * 8
DATABASE = 0  # A connection has only one.
IDS: dict[str, int] = {}  # The id of each address, which outlives the removal of its node.


class Answer(io.BytesIO):
    def number(self) -> int:
        return int.from_bytes(self.read(8), "little")

    def text(self) -> str:
        length = self.getvalue().index(0, self.tell()) - self.tell()
        return self.read(length + 8 - length % 8)[:length].decode()


class Dqlite:
    value_type = str

    def __init__(self, node: harness.Node) -> None:
        self.node = node
        self.is_open = False

    @cached_property
    def stream(self) -> io.BufferedRWPair:
        with socket.create_connection(self.node.address(9000), timeout=5) as connection:
            connection.sendall(struct.pack("<Q", 1))  # The version of the protocol.
            return connection.makefile("rwb")

    def set_up_cluster(self) -> None:
        if len(self.members()) < 3:
            raise harness.Failed("some nodes are not voters yet")
        self._sql("CREATE TABLE IF NOT EXISTS items (key TEXT PRIMARY KEY, json TEXT)")

    def read(self, key: str) -> object:
        return self.transaction([("r", key)])[0]

    def write(self, key: str, value: object) -> None:
        self._sql(f"REPLACE INTO items VALUES ('{key}', '{json.dumps(value)}')")

    def delete(self, key: str) -> None:
        self.transaction([("delete", key)])  # A delete that finds no row writes nothing.

    def append(self, key: str, element: object) -> None:
        self._sql(
            f"INSERT INTO items VALUES ('{key}', '{json.dumps([element])}') ON CONFLICT "
            f"DO UPDATE SET json = rtrim(json, ']') || ',{json.dumps(element)}]'"
        )

    def transaction(self, ops: Iterable[tuple[Any, ...]]) -> list[object]:
        steps: dict[str, Any] = {"r": self._select, "append": self.append, "delete": self._delete}
        try:
            self._sql("BEGIN")
            answers = [steps[f](*args) for f, *args in ops]
            self._sql("REPLACE INTO items VALUES ('touched', random())")
        except (RuntimeError, harness.Failed) as error:
            self.close()  # This rolls the transaction back.
            raise harness.Failed(str(error)) from error
        self._call(EXECUTE, DATABASE, "COMMIT")
        return answers

    def leader(self) -> object:
        answer = self._call(LEADER, 0)
        return answer.text() if answer.number() else None

    def members(self) -> list[str]:
        return [address for address, role in self._roles().items() if role == VOTER]

    def remove_member(self, node: harness.Node) -> None:
        if (address := f"{node.host}:9000") in self._roles():
            self._call(REMOVE, IDS[address])

    def add_member(self, node: harness.Node) -> None:
        address, roles = f"{node.host}:9000", self._roles()
        if address not in roles:
            self._call(ADD, IDS[address], address)
        if roles.get(address) != VOTER:
            self._call(ASSIGN, IDS[address], VOTER)

    def transfer_leadership(self, node: harness.Node) -> None:
        self._call(TRANSFER, IDS[f"{node.host}:9000"])

    def close(self) -> None:
        self.is_open = False
        if stream := vars(self).pop("stream", None):
            stream.close()

    def _roles(self) -> dict[str, int]:
        answer, roles = self._call(CLUSTER, 1), {}
        for _ in range(answer.number()):
            number, address = answer.number(), answer.text()
            IDS[address], roles[address] = number, answer.number()
        return roles

    def _select(self, key: str) -> object:
        answer = self._sql(
            f"SELECT ifnull(max(json), 'null') AS j FROM items WHERE key = '{key}'", QUERY
        )
        answer.seek(24)  # The number of columns, the name and the type have one word each.
        return json.loads(answer.text())

    def _delete(self, key: str) -> None:
        self._sql(f"DELETE FROM items WHERE key = '{key}'")

    def _sql(self, statement: str, kind: int = EXECUTE) -> Answer:
        if not self.is_open:
            try:
                self._call(OPEN, "test", 0, "")
                self.is_open = True
            except RuntimeError as error:
                raise harness.Failed(str(error)) from error
        try:
            return self._call(kind, DATABASE, statement)
        except RuntimeError as error:
            if str(error) in ("database is locked", "not leader"):
                raise harness.Failed(str(error)) from error
            raise

    def _call(self, kind: int, *fields: int | str) -> Answer:
        body = b""
        for field in fields:
            body += field.encode() + b"\0" if isinstance(field, str) else struct.pack("<Q", field)
            body += bytes(-len(body) % 8)
        self.stream.write(struct.pack("<II", len(body) // 8, kind) + body)
        self.stream.flush()
        answer = self._answer()
        if kind == QUERY and answer.getvalue().endswith(MORE_ROWS):
            self._answer()  # Queries have one row. After a long one, their end comes separately.
        return answer

    def _answer(self) -> Answer:
        words, succeeded = struct.unpack("<IB3x", self._receive(8))
        answer = Answer(self._receive(8 * words))
        if not succeeded:
            answer.number()
            raise RuntimeError(answer.text())
        return answer

    def _receive(self, size: int) -> bytes:
        if len(data := self.stream.read(size)) < size:
            raise ConnectionResetError("the server closed the connection")
        return data

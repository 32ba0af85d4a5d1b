"""Registers and sets in LanceDB. Writers take turns, because tables have no unique keys."""

from hashlib import sha256
from threading import Lock
from typing import Any

import lancedb
import pyarrow as pa

from harness import Node

SCHEMA = pa.schema([("vector", pa.list_(pa.float32(), 8)), ("k", pa.string()), ("v", pa.string())])


def _row(key: str, text: str) -> Any:
    vector = [float(byte) for byte in sha256(text.encode()).digest()[:8]]
    return pa.table([[vector], [key], [text]], schema=SCHEMA)


def _values(table: Any, key: str) -> list[str]:
    return table.search().where(f"k = '{key}'").limit(None).to_arrow()["v"].to_pylist()


class Store:
    shared = True
    value_type = str

    def __init__(self, node: Node) -> None:
        self._lock = Lock()
        db = lancedb.connect(f"{node.data}/lancedb")
        self.registers = db.create_table("registers", schema=SCHEMA, exist_ok=True)
        self.sets = db.create_table("sets", schema=SCHEMA, exist_ok=True)
        for table in (self.registers, self.sets):
            if not table.list_indices():  # The manual recommends it for filters and upserts.
                table.create_scalar_index("k")

    def read(self, key: str) -> str | list[str] | None:
        found = _values(self.registers, key)
        return found[0] if len(found) == 1 else found or _values(self.sets, key) or None

    def write(self, key: str, value: str) -> None:
        with self._lock:
            merge = self.registers.merge_insert("k")
            merge.when_matched_update_all().when_not_matched_insert_all().execute(_row(key, value))

    def delete(self, key: str) -> None:
        with self._lock:
            self.registers.delete(f"k = '{key}'")

    def add(self, key: str, element: str) -> None:
        with self._lock:
            self.sets.add(_row(key, element))

    def compact(self) -> None:
        with self._lock:
            self.registers.optimize()
            self.sets.optimize()

    def settings(self) -> dict[str, str]:
        return {"server": f"LanceDB {lancedb.__version__}"}

"""Registers and sets in RocksDB. Each element of a set has its own key, and each write syncs."""

from collections.abc import Callable
from importlib.metadata import version
from uuid import uuid4

from rocksdict import Options, Rdict, WriteOptions

from harness import Node


def _change(call: Callable[..., None], *args: bytes) -> None:
    try:
        call(*args)
    except Exception as error:  # After a disk error, RocksDB refuses writes until it is reopened.
        raise SystemExit(str(error)) from error


class Store:
    shared = True
    value_type = bytes

    def __init__(self, node: Node) -> None:
        options = Options(raw_mode=True)
        options.set_write_buffer_size(64 << 10)
        options.set_target_file_size_base(64 << 10)
        options.set_max_bytes_for_level_base(256 << 10)
        self.db = Rdict(f"{node.data}/rocksdb", options)
        durable = WriteOptions()
        durable.sync = True
        self.db.set_write_options(durable)

    def read(self, key: str) -> bytes | list[bytes] | None:
        value: bytes | None = self.db.get(key.encode())
        return value if value is not None else self._scan(f"{key}/".encode()) or None

    def write(self, key: str, value: bytes) -> None:
        _change(self.db.put, key.encode(), value)

    def delete(self, key: str) -> None:
        _change(self.db.delete, key.encode())

    def add(self, key: str, element: bytes) -> None:
        self.write(f"{key}/{uuid4().hex}", element)

    def compact(self) -> None:
        self.db.compact_range(None, None)

    def settings(self) -> dict[str, object]:
        return {"server": f"rocksdict {version('rocksdict')}", "sync": True}

    def close(self) -> None:
        self.db.close()

    def _scan(self, prefix: bytes) -> list[bytes]:
        values, cursor = [], self.db.iter()
        cursor.seek(prefix)
        while cursor.valid() and cursor.key().startswith(prefix):
            values.append(cursor.value())
            cursor.next()
        cursor.status()  # Raises if an error has ended the scan.
        return values

"""Registers, sets, lists, counters and transactions in LMDB, stored as JSON."""

import json
from collections.abc import Iterable
from typing import Any

import lmdb

from harness import Node


def _get(txn: lmdb.Transaction, key: object) -> Any:
    return json.loads(txn.get(str(key).encode(), b"null"))


def _put(txn: lmdb.Transaction, key: object, value: object) -> None:
    txn.put(str(key).encode(), json.dumps(value).encode())


def _append(txn: lmdb.Transaction, key: object, element: object) -> None:
    _put(txn, key, [*(_get(txn, key) or ()), element])


def _find(txn: lmdb.Transaction, predicate: tuple[str, int]) -> list[tuple[int, int]]:
    wanted = predicate[1]
    return [(int(key), wanted) for key, value in txn.cursor() if json.loads(value) == wanted]


class Store:
    shared = True
    value_type = str

    def __init__(self, node: Node) -> None:
        self.env = lmdb.open(f"{node.data}/lmdb", map_size=1 << 34, sync=True, metasync=True)

    def read(self, key: str) -> Any:
        with self.env.begin() as txn:
            return _get(txn, key)

    def write(self, key: str, value: str) -> None:
        with self.env.begin(write=True) as txn:
            _put(txn, key, value)

    def cas(self, key: str, old: str | None, new: str) -> bool:
        with self.env.begin(write=True) as txn:
            if matches := _get(txn, key) == old:
                _put(txn, key, new)
            return matches

    def delete(self, key: str) -> None:
        with self.env.begin(write=True) as txn:
            txn.delete(key.encode())

    def append(self, key: str, element: str) -> None:
        with self.env.begin(write=True) as txn:
            _append(txn, key, element)

    add = append

    def increment(self, key: str, delta: int) -> None:
        with self.env.begin(write=True) as txn:
            _put(txn, key, (_get(txn, key) or 0) + delta)

    def transaction(self, ops: Iterable[tuple[Any, ...]]) -> list[Any]:
        steps = {"r": _get, "w": _put, "insert": _put, "append": _append, "rp": _find}
        with self.env.begin(write=True) as txn:
            return [steps[step](txn, *args) for step, *args in ops]

    def settings(self) -> dict[str, object]:
        return {"server": f"py-lmdb {lmdb.__version__}", "sync": True}

    def close(self) -> None:
        self.env.close()

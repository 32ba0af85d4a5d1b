"""Transactions in SlateDB, stored as JSON in a folder."""

import json
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from importlib.metadata import version
from typing import Any

import slatedb

from harness import Failed, Node


def _name(key: object) -> bytes:
    return f"key/{key}".encode()


def _get(txn: Any, key: object) -> Any:
    return json.loads(txn.get(_name(key)) or "null")


def _put(txn: Any, key: object, value: object) -> None:
    txn.put(_name(key), json.dumps(value).encode())


def _append(txn: Any, key: object, element: object) -> None:
    _put(txn, key, [*(_get(txn, key) or ()), element])


def _find(txn: Any, predicate: tuple[str, int]) -> list[tuple[bytes, int]]:
    rows = ((key.removeprefix(b"key/"), json.loads(it)) for key, it in txn.scan_prefix(b"key/"))
    return [(key, value) for key, value in rows if value == predicate[1]]


class Store:
    shared = True

    def __init__(self, node: Node) -> None:
        self.db = slatedb.SlateDB(f"{node.data}/db", url="file:///")

    @contextmanager
    def _begin(self) -> Iterator[Any]:
        try:
            txn = self.db.begin("snapshot")
            yield txn
            txn.commit()
            self.db.flush()  # A read may have seen a commit that is not durable yet.
        except slatedb.TransactionError as error:
            raise Failed(str(error)) from error
        except slatedb.ClosedError as error:  # After a fatal error, the database must be reopened.
            raise SystemExit(error) from None

    def transaction(self, ops: Iterable[tuple[Any, ...]]) -> list[Any]:
        steps = {"r": _get, "w": _put, "insert": _put, "append": _append, "rp": _find}
        with self._begin() as txn:
            return [steps[step](txn, *args) for step, *args in ops]

    def compact(self) -> None:
        self.db.flush_with_options("memtable")

    def settings(self) -> dict[str, str]:
        return {"server": f"SlateDB {version('slatedb')}", "object store": "local folder"}

    def close(self) -> None:
        self.db.close()

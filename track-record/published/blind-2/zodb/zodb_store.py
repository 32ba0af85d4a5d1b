"""Transactions in ZODB. Each key has a persistent object."""

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from importlib.metadata import version
from typing import Any

import transaction
import ZODB
from BTrees.OOBTree import OOBTree
from persistent.mapping import PersistentMapping
from ZODB.POSException import ConflictError

from harness import Failed, Node


def _get(tree: OOBTree, key: object) -> Any:
    return tree.get(str(key), {}).get("value")


def _put(tree: OOBTree, key: object, value: object) -> None:
    tree.setdefault(str(key), PersistentMapping())["value"] = value


def _append(tree: OOBTree, key: object, element: object) -> None:
    _put(tree, key, [*(_get(tree, key) or ()), element])


def _find(tree: OOBTree, predicate: tuple[str, int]) -> list[tuple[str, int]]:
    return [(key, it["value"]) for key, it in tree.items() if it["value"] == predicate[1]]


class Store:
    shared = True

    def __init__(self, node: Node) -> None:
        self.db = ZODB.DB(f"{node.data}/Data.fs")
        with self.db.transaction() as connection:
            connection.root().setdefault("tree", OOBTree())

    @contextmanager
    def _begin(self) -> Iterator[OOBTree]:
        manager = transaction.TransactionManager()
        with closing(self.db.open(manager)) as connection:
            try:
                yield connection.root()["tree"]
                manager.commit()
            except ConflictError as error:
                raise Failed(type(error).__name__) from error
            finally:
                manager.abort()

    def transaction(self, ops: Iterable[tuple[Any, ...]]) -> list[Any]:
        steps = {"r": _get, "w": _put, "insert": _put, "append": _append, "rp": _find}
        with self._begin() as tree:
            return [steps[step](tree, *args) for step, *args in ops]

    def compact(self) -> None:
        self.db.pack()

    def settings(self) -> dict[str, str]:
        return {"server": f"ZODB {version('ZODB')}", "storage": "FileStorage"}

    def close(self) -> None:
        self.db.close()

"""Registers, sets, lists, counters and queues in DiskCache."""

from typing import Any

import diskcache

from harness import Node

SETTINGS = {"eviction_policy": "none", "sqlite_synchronous": 2}


class Store:
    value_type = bytes

    def __init__(self, node: Node) -> None:
        self.cache = diskcache.Cache(f"{node.data}/cache", **SETTINGS)

    def read(self, key: str) -> Any:
        # Outside a transaction, a concurrent overwrite of a large value can cause a miss.
        with self.cache.transact():
            return self.cache.get(key)

    def write(self, key: str, value: bytes) -> None:
        self.cache.set(key, value)

    def cas(self, key: str, old: bytes | None, new: bytes) -> bool:
        with self.cache.transact():
            return self.cache.get(key) == old and self.cache.set(key, new)

    def delete(self, key: str) -> None:
        self.cache.delete(key)

    def append(self, key: str, element: bytes) -> None:
        with self.cache.transact():
            self.cache.set(key, [*self.cache.get(key, ()), element])

    add = append

    def increment(self, key: str, delta: int) -> None:
        self.cache.incr(key, delta)

    def enqueue(self, key: str, element: bytes) -> None:
        self.cache.push(element, prefix=key)

    def dequeue(self, key: str) -> bytes | None:
        with self.cache.transact():
            _, element = self.cache.peek(prefix=key)
            self.cache.pull(prefix=key)
            return element

    def settings(self) -> dict[str, object]:
        return {"server": f"DiskCache {diskcache.__version__}", **SETTINGS}

    def close(self) -> None:
        self.cache.close()

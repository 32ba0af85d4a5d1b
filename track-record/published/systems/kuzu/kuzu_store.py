"""Registers and sets in Kuzu."""

from threading import Lock
from typing import Any

import kuzu

from harness import Node


class Database:
    shared = True

    def __init__(self, node: Node) -> None:
        self._lock = Lock()
        self.db = kuzu.Database(f"{node.data}/test", buffer_pool_size=1 << 28, max_db_size=1 << 32)
        self.connection = kuzu.Connection(self.db)
        self._run("CREATE NODE TABLE IF NOT EXISTS Register (k STRING, v INT64, PRIMARY KEY (k))")
        self._run("CREATE NODE TABLE IF NOT EXISTS Item (id SERIAL PRIMARY KEY, k STRING, v INT64)")

    def _run(self, statement: str, **values: object) -> list[Any]:
        with self._lock:
            result = self.connection.execute(statement, values)
            return [result.get_next()[0] for _ in iter(result.has_next, False)]

    def read(self, key: str) -> Any:
        if found := self._run("MATCH (it:Register {k: $k}) RETURN it.v", k=key):
            return found[0]
        return self._run("MATCH (it:Item {k: $k}) RETURN it.v", k=key) or None

    def write(self, key: str, value: int) -> None:
        self._run("MERGE (it:Register {k: $k}) SET it.v = $v", k=key, v=value)

    def add(self, key: str, element: int) -> None:
        self._run("CREATE (:Item {k: $k, v: $v})", k=key, v=element)

    def compact(self) -> None:
        self._run("CHECKPOINT")

    def settings(self) -> dict[str, str]:
        return {"server": f"Kuzu {kuzu.__version__}"}

    def close(self) -> None:
        self.connection.close()
        self.db.close()

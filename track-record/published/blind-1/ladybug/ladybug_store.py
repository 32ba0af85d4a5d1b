"""Registers and sets in Ladybug, which allows one writer at a time and syncs each commit."""

from threading import Lock
from typing import Any

import ladybug

from harness import Node


class Database:
    shared = True
    value_type = str

    def __init__(self, node: Node) -> None:
        self._lock = Lock()
        path = f"{node.data}/test"
        self.db = ladybug.Database(path, buffer_pool_size=1 << 30, max_db_size=1 << 36)
        self.connection = ladybug.Connection(self.db)
        self._run("CREATE NODE TABLE IF NOT EXISTS Register (k STRING PRIMARY KEY, v STRING)")
        self._run("CREATE NODE TABLE IF NOT EXISTS Item (i SERIAL PRIMARY KEY, k STRING, v STRING)")

    def _run(self, statement: str, **values: object) -> list[Any]:
        with self._lock, self.connection.execute(statement, values) as result:
            return [row[0] for row in result]

    def read(self, key: str) -> Any:
        if found := self._run("MATCH (it:Register {k: $k}) RETURN it.v", k=key):
            return found[0]
        return self._run("MATCH (it:Item {k: $k}) RETURN it.v", k=key) or None

    def write(self, key: str, value: str) -> None:
        self._run("MERGE (it:Register {k: $k}) SET it.v = $v", k=key, v=value)

    def delete(self, key: str) -> None:
        self._run("MATCH (it:Register {k: $k}) DELETE it", k=key)

    def add(self, key: str, element: str) -> None:
        self._run("CREATE (:Item {k: $k, v: $v})", k=key, v=element)

    def compact(self) -> None:
        self._run("CHECKPOINT")

    def settings(self) -> dict[str, str]:
        return {"server": f"Ladybug {ladybug.__version__}"}

    def close(self) -> None:
        self.connection.close()
        self.db.close()

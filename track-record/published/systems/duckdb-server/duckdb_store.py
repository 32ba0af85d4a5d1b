"""Registers and sets in DuckDB, with its default settings."""

from threading import Lock
from typing import Any

import duckdb

from harness import Node


class Database:
    shared = True

    def __init__(self, node: Node) -> None:
        self._lock = Lock()
        self.db = duckdb.connect(f"{node.data}/test.db")
        self._run("CREATE TABLE IF NOT EXISTS registers (k TEXT PRIMARY KEY, v BIGINT)")
        self._run("CREATE TABLE IF NOT EXISTS sets (k TEXT, v BIGINT)")
        self._run("CREATE INDEX IF NOT EXISTS sets_k ON sets (k)")

    def _run(self, statement: str, *values: object) -> list[Any]:
        with self._lock:
            try:
                return [row[0] for row in self.db.execute(statement, values).fetchall()]
            except duckdb.FatalException as error:  # The database must be opened again.
                raise SystemExit(error) from None

    def read(self, key: str) -> Any:
        if found := self._run("SELECT v FROM registers WHERE k = ?", key):
            return found[0]
        return self._run("SELECT v FROM sets WHERE k = ?", key) or None

    def write(self, key: str, value: int) -> None:
        self._run("INSERT OR REPLACE INTO registers VALUES (?, ?)", key, value)

    def add(self, key: str, element: int) -> None:
        self._run("INSERT INTO sets VALUES (?, ?)", key, element)

    def compact(self) -> None:
        self._run("CHECKPOINT")

    def settings(self) -> dict[str, str]:
        return {"server": f"DuckDB {duckdb.__version__}"}

    def close(self) -> None:
        self.db.close()

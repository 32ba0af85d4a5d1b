"""Registers and sets in Turso, which syncs each commit by default."""

from concurrent.futures import ThreadPoolExecutor
from importlib.metadata import version
from typing import Any

import turso

from harness import Node


class Database:
    shared = True
    value_type = str

    def __init__(self, node: Node) -> None:
        # Early versions tie a connection to its thread, and have indexes only as an experiment.
        self._thread = ThreadPoolExecutor(1)
        self.db = self._thread.submit(turso.connect, f"{node.data}/test.db").result()
        self._commit(
            "CREATE TABLE IF NOT EXISTS registers (k TEXT, v TEXT)",
            "CREATE TABLE IF NOT EXISTS sets (k TEXT, v TEXT)",
        )

    def _query(self, statement: str, *values: str) -> list[Any]:
        def query() -> list[Any]:
            return [row[0] for row in self.db.cursor().execute(statement, values).fetchall()]

        return self._thread.submit(query).result()

    def _commit(self, *statements: str, values: tuple[str, ...] = ()) -> None:
        def commit() -> None:
            for statement in ("BEGIN", *statements, "COMMIT"):
                try:
                    self.db.cursor().execute(statement, values[: statement.count("?")])
                except Exception as error:  # The transaction may be open, so serve nothing more.
                    self._thread.shutdown(wait=False, cancel_futures=True)
                    raise SystemExit(error) from None

        self._thread.submit(commit).result()

    def read(self, key: str) -> Any:
        if found := self._query("SELECT v FROM registers WHERE k = ?", key):
            return found[0]
        return self._query("SELECT v FROM sets WHERE k = ?", key) or None

    def write(self, key: str, value: str) -> None:
        delete, insert = "DELETE FROM registers WHERE k = ?", "INSERT INTO registers VALUES (?, ?)"
        self._commit(delete, insert, values=(key, value))

    def delete(self, key: str) -> None:
        self._commit("DELETE FROM registers WHERE k = ?", values=(key,))

    def add(self, key: str, element: str) -> None:
        self._commit("INSERT INTO sets VALUES (?, ?)", values=(key, element))

    def compact(self) -> None:
        self._query("PRAGMA wal_checkpoint")

    def settings(self) -> dict[str, str]:
        return {"server": f"Turso {version('pyturso')}"}

    def close(self) -> None:
        def close() -> None:
            self.db.close()
            del self.db

        self._thread.submit(close).result()

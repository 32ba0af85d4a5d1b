"""Registers and sets in DuckLake. Each call is a transaction on a cursor of one connection."""

from collections.abc import Iterator
from contextlib import contextmanager
from importlib.resources import files
from typing import Any

import duckdb

from harness import Failed, Node

EXTENSION = f"extensions/v{duckdb.__version__}/ducklake.duckdb_extension"


class Lake:
    shared = True
    value_type = str

    def __init__(self, node: Node) -> None:
        self.db = duckdb.connect(config={"autoinstall_known_extensions": False})
        self.db.load_extension(str(files("duckdb_extension_ducklake") / EXTENSION))
        self.db.execute(
            f"ATTACH 'ducklake:{node.data}/meta.db' AS lake (DATA_PATH '{node.data}/files')"
        )
        self.db.execute("CREATE TABLE IF NOT EXISTS lake.registers (k TEXT, v TEXT)")
        self.db.execute("CREATE TABLE IF NOT EXISTS lake.sets (k TEXT, v TEXT)")

    @contextmanager
    def _begin(self) -> Iterator[duckdb.DuckDBPyConnection]:
        try:
            with self.db.cursor() as cursor:
                yield cursor.begin()
                cursor.commit()
        except duckdb.Error as error:
            if "database has been invalidated" in str(error):  # It must be reopened.
                raise SystemExit(error) from None
            if "Transaction conflict" in str(error):
                raise Failed(str(error)) from error
            raise

    def read(self, key: str) -> Any:
        with self._begin() as txn:
            rows = txn.execute("SELECT v FROM lake.registers WHERE k = ?", [key]).fetchall()
            if len(rows) == 1:
                return rows[0][0]
            rows = rows or txn.execute("SELECT v FROM lake.sets WHERE k = ?", [key]).fetchall()
            return [value for (value,) in rows] or None

    def write(self, key: str, value: str) -> None:
        with self._begin() as txn:
            txn.execute("DELETE FROM lake.registers WHERE k = ?", [key])
            txn.execute("INSERT INTO lake.registers VALUES (?, ?)", [key, value])

    def delete(self, key: str) -> None:
        with self._begin() as txn:
            txn.execute("DELETE FROM lake.registers WHERE k = ?", [key])

    def add(self, key: str, element: str) -> None:
        with self._begin() as txn:
            txn.execute("INSERT INTO lake.sets VALUES (?, ?)", [key, element])

    def compact(self) -> None:
        with self.db.cursor() as cursor:
            cursor.execute("CHECKPOINT lake")

    def settings(self) -> dict[str, str]:
        return {"server": f"DuckLake for DuckDB {duckdb.__version__}", "catalog": "DuckDB"}

    def close(self) -> None:
        self.db.close()

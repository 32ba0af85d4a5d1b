"""Registers in SQLite: harness run --embedded examples/embedded/store.py"""

import sqlite3

import harness


class SQLite:
    def __init__(self, node: harness.Node) -> None:
        self.db = sqlite3.connect(f"{node.data}/store.db", isolation_level=None)
        self.db.execute("PRAGMA journal_mode = WAL")
        self.db.execute("PRAGMA synchronous = FULL")  # With NORMAL, a power loss undoes commits.
        self.db.execute("CREATE TABLE IF NOT EXISTS store (k TEXT PRIMARY KEY, v INTEGER)")

    def read(self, key: str) -> int | None:
        rows = self.db.execute("SELECT v FROM store WHERE k = ?", (key,)).fetchall()
        return rows[0][0] if rows else None

    def write(self, key: str, value: int) -> None:
        self.db.execute("REPLACE INTO store VALUES (?, ?)", (key, value))

    def compact(self) -> None:
        self.db.execute("PRAGMA wal_checkpoint(TRUNCATE)")

    def close(self) -> None:
        self.db.close()

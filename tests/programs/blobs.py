"""A library that stores bytes in SQLite, and a variant that cuts long values."""

import sqlite3


class Blobs:
    value_type = bytes
    longest = 2**30

    def __init__(self, node):
        self.db = sqlite3.connect(f"{node.data}/store.db", isolation_level=None, timeout=60)
        self.db.execute("PRAGMA synchronous = OFF")
        self.db.execute("CREATE TABLE IF NOT EXISTS store (k TEXT PRIMARY KEY, v BLOB) STRICT")

    def read(self, key):
        rows = self.db.execute("SELECT v FROM store WHERE k = ?", (key,)).fetchall()
        return rows[0][0] if rows else None

    def write(self, key, value):
        self.db.execute("REPLACE INTO store VALUES (?, ?)", (key, value[: self.longest]))

    def delete(self, key):
        self.db.execute("DELETE FROM store WHERE k = ?", (key,))

    def close(self):
        self.db.close()


class Cutting(Blobs):
    longest = 100

"""A client that runs transactions itself, as a model for systems without SQL.

    harness run --runtime none --client examples/sqlite/transactions.py --time-limit 5

For SQLite itself the URL is enough: harness run --sql sqlite:///test.db
"""

import json
import sqlite3
from contextlib import closing
from typing import Any

import harness


class Lists:
    def __init__(self, _node: harness.Node) -> None:
        self.db = sqlite3.connect("lists.db", isolation_level=None)
        self.db.execute("CREATE TABLE IF NOT EXISTS lists (key INTEGER PRIMARY KEY, items TEXT)")

    def transaction(self, ops: list[tuple[Any, ...]]) -> list[Any]:
        try:
            self.db.execute("BEGIN IMMEDIATE")
            answers = [self._step(*op) for op in ops]
        except sqlite3.Error as error:
            # COMMIT was not sent, so the transaction certainly has no effect.
            self.db.rollback()
            raise harness.Failed(str(error)) from error
        self.db.execute("COMMIT")  # After an exception here, the outcome is unknown.
        return answers

    def _step(self, f: str, key: int, element: int | None = None) -> list[int] | None:
        with closing(self.db.execute("SELECT items FROM lists WHERE key = ?", [key])) as rows:
            items: list[int] = next((json.loads(text) for (text,) in rows), [])
        if f == "r":
            return items
        self.db.execute("REPLACE INTO lists VALUES (?, ?)", [key, json.dumps([*items, element])])
        return None

    def settings(self) -> dict[str, str]:
        return {"transactions": "BEGIN IMMEDIATE", "server": f"SQLite {sqlite3.sqlite_version}"}

    def close(self) -> None:
        self.db.close()

"""The counts that all walks of a suite share, such as what the system can do and what was tried."""

from __future__ import annotations

import sqlite3
from collections import Counter
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path

from harness.core.checklist import LEARNT

_TABLE = "CREATE TABLE IF NOT EXISTS counts (name TEXT PRIMARY KEY, count INTEGER)"
_ADD = "INSERT INTO counts VALUES (?, ?) ON CONFLICT DO UPDATE SET count = count + excluded.count"


@dataclass(slots=True)
class Learnt:
    """Adds the counts of this walk to those of the others.

    Attributes:
        earlier: the counts of the runs that had ended when this one began.
    """

    earlier: Mapping[str, int]
    own: dict[str, int]
    _sent: Counter[str] = field(default_factory=Counter)
    _of_others: Counter[str] = field(default_factory=Counter)

    def __getitem__(self, name: str) -> int:
        # Both count the runs that have ended, unless these were made elsewhere or before a resume.
        of_others = max(self.earlier.get(LEARNT + name, 0), self._of_others[name])
        return of_others + self.own.get(name, 0)

    def add(self, name: str, count: int = 1) -> None:
        self.own[name] = self.own.get(name, 0) + count

    def exchange(self, path: Path) -> None:
        """Shares the counts with the walks that use the same file, which may still take place.

        If the file is busy or its disk is full, the walk continues with what it knows.
        """
        own = Counter(self.own)
        with suppress(sqlite3.OperationalError), closing(sqlite3.connect(path)) as database:
            database.execute("PRAGMA synchronous = OFF")
            with database:
                database.execute(_TABLE)
                database.executemany(_ADD, (own - self._sent).items())
                total = Counter(dict(database.execute("SELECT name, count FROM counts")))
            self._sent, self._of_others = own, total - own

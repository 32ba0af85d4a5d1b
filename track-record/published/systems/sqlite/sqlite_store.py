"""Sets in SQLite's WAL mode, with the library of the conda package that is on the PYTHONPATH."""

import ctypes
import sys
from importlib import import_module
from pathlib import Path

from harness import Node

LIBRARY = "lib/libsqlite3.so.0"


class SQLite:
    def __init__(self, node: Node) -> None:
        # Python's module uses the library that is loaded first.
        package = next(Path(folder) for folder in sys.path if Path(folder, LIBRARY).exists())
        library = ctypes.CDLL(str(package / LIBRARY))
        sqlite3 = import_module("sqlite3")
        self.version = sqlite3.sqlite_version
        major, minor, patch = sqlite3.sqlite_version_info
        if library.sqlite3_libversion_number() != major * 1_000_000 + minor * 1000 + patch:
            raise RuntimeError(f"Python has already loaded SQLite {self.version}.")
        self.db = sqlite3.connect(f"{node.data}/store.db", isolation_level=None)
        self.db.execute("PRAGMA journal_mode = WAL")
        self.db.execute("PRAGMA synchronous = FULL")
        self.db.execute("CREATE TABLE IF NOT EXISTS sets (k TEXT, v INTEGER, PRIMARY KEY (k, v))")

    def add(self, key: str, element: int) -> None:
        self.db.execute("INSERT OR IGNORE INTO sets VALUES (?, ?)", (key, element))

    def read(self, key: str) -> list[int]:
        return [row[0] for row in self.db.execute("SELECT v FROM sets WHERE k = ?", (key,))]

    def compact(self) -> None:
        self.db.execute("PRAGMA wal_checkpoint")

    def settings(self) -> dict[str, str]:
        return {"server": f"SQLite {self.version}"}

    def close(self) -> None:
        self.db.close()

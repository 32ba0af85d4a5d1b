"""Names the files that suites keep in a folder of runs, and tells them from the user's files."""

from __future__ import annotations

import json
import sqlite3
from contextlib import closing
from pathlib import Path

from harness.core.outputs import NEW, Output, require_replaceable
from harness.store.latest import OTHER_OUT

FILE = "results.sqlite"
SECRET_OPTIONS = "secret-options"
LOCK = ".suite"
"""The lock file of a folder of runs. Only the process that holds the lock writes results."""

UNDER_WAY = ".under-way"
"""The name of the folder for runs of a suite that have not ended yet."""

_COLUMNS = {"number", "suite", "system", "spec"}
"""The table ``combinations`` has these columns in every version."""
_OPTIONS = {"target", "workload", "nemeses", "time_limit_s"}
"""A file of secret options has these keys in every version."""


def _is_results(path: Path) -> bool:
    """Whether a database has the harness's tables, or no table yet. Changes no file."""
    # Unless it is immutable, SQLite creates a log beside the file. It then ignores an existing log.
    access = "mode=ro" if Path(f"{path.resolve()}-wal").exists() else "immutable=1"
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?{access}", uri=True)) as db:
            if db.execute("select 1 from sqlite_master").fetchone() is None:
                return True
            columns = db.execute("select name from pragma_table_info('combinations')")
            return {name for (name,) in columns} >= _COLUMNS
    except sqlite3.DatabaseError as error:
        if error.sqlite_errorcode != sqlite3.SQLITE_NOTADB:
            raise
        return False


def _is_options(path: Path) -> bool:
    try:
        options = json.loads(path.read_bytes())
    except ValueError:
        return False
    return isinstance(options, dict) and options.keys() >= _OPTIONS


def require_own_results(out: Path) -> None:
    """Raises UsageError if the database is the user's, and sqlite3.Error if it cannot be read."""
    require_replaceable(out / FILE, Output(_is_results, is_in_place=True), OTHER_OUT)


def require_own_working_files(out: Path) -> None:
    """Raises UsageError if a suite would delete or replace a file of the user."""
    if not (out / LOCK).exists():  # A suite creates its lock first, and never removes it.
        require_replaceable(out / UNDER_WAY, NEW, OTHER_OUT)
    for owner in ("suite", "combination"):
        for path in (out / SECRET_OPTIONS).glob(f"{owner}-[0-9]*.json"):
            require_replaceable(path, Output(_is_options), OTHER_OUT)

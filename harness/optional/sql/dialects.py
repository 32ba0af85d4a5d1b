"""What differs between SQL databases, and the tables that the harness uses in them.

A list is stored as text with commas, such as ``1,4,7``.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from harness.core.errors import UsageError
from harness.core.isolation import (
    READ_COMMITTED,
    READ_UNCOMMITTED,
    REPEATABLE_READ,
    SERIALIZABLE,
    SNAPSHOT_ISOLATION,
)
from harness.core.transactions import LIST_APPEND
from harness.core.values import Value

BEGIN, COMMIT, ROLLBACK = "BEGIN", "COMMIT", "ROLLBACK"
ASK_VERSION = "SELECT version()"
_PADDING = f"padding VARCHAR(1500) DEFAULT '{'x' * 1500}'"


class Table(NamedTuple):
    """A table with the primary key ``k`` and the value ``v``, and the types of these columns.

    ``secondary`` defines an index, such as ``(k2)``. The column ``k2`` then repeats the key.
    A table that ``is_wide`` has a long column that no step uses, so that few rows fill a page.
    In one that ``has_payload``, each write also stores a text in the column ``payload``.
    """

    name: str
    key: str
    value: str
    secondary: str = ""
    is_wide: bool = False
    has_payload: bool = False

    def create_index(self) -> str:
        """The statement that creates the secondary index."""
        return f"CREATE INDEX {self.name}_index ON {self.name} {self.secondary}"


LISTS = Table("harness_lists", "BIGINT", "TEXT")
REGISTERS = Table("harness_registers", "BIGINT", "BIGINT")


def table_of(model: str) -> Table:
    """The table for a model of transactions."""
    return LISTS if model == LIST_APPEND else REGISTERS


class Statement(NamedTuple):
    """A statement with a ``?`` for each parameter.

    ``needs_row`` marks a plain UPDATE. One that only ``prepares`` never completes its step.
    """

    text: str
    parameters: tuple[Value, ...] = ()
    needs_row: bool = False
    prepares: bool = False

    def with_literals(self) -> str:
        """The statement as a person types it, without a semicolon."""
        literals = [it if type(it) is int else _literal(it) for it in self.parameters]
        return self.text.replace("?", "{}").format(*literals)


def _literal(value: Value) -> str:
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    return "NULL" if value is None else str(value)


@dataclass(frozen=True, slots=True)
class Dialect:
    """What differs between databases.

    Attributes:
        name: the scheme of its URLs.
        title, shell: the names of the database and of its command-line client.
        port: the default port. 0 if there is no server.
        driver: the module that connects to its URLs.
        package: the driver's package, for the hint that says how to install it.
        cursor_connects: whether the driver's ``cursor()`` opens another connection.
        returns_count: whether the number of changed rows is a result, instead of ``rowcount``.
        one_host: whether a URL must name one host and a database.
        levels: the statements that begin a transaction, for each level that the database offers.
        default_level: the level that it is asked for, unless the user names one.
        standby_levels: what replaces a level that a read-only server refuses.
        promises: what the vendor documents for a level, if that is not the level of the same name.
        upsert: the end of an INSERT that changes an existing row to the value ``{}``.
        insert_if_new: an INSERT into ``{}`` that leaves an existing row as it is.
        read_locks: the ends of a SELECT that lock its rows.
        locks_leave_snapshot: the levels at which such a SELECT may see newer rows than a plain one.
        keeps_undone_reads: whether a read stays isolated after its savepoint is rolled back.
        speculates: whether a read may see a commit in progress. If that fails, so does the reader.
        slow_condition: compares the column ``{}`` with a parameter, after a pause in the server.
        indexes: definitions of an index on the column ``{0}``. They may also cover ``{1}``.
        concat: an expression that appends a comma and a parameter to the text ``{}``.
        aborts: the beginnings of the error codes after which a COMMIT has surely failed.
        abort_words: the same for parts of messages, in lower case.
        doubt_words: parts of messages that leave the outcome unknown, whatever the code is.
        read_only: the error codes with which a replica refuses a write.
        level_refused, table_missing, table_exists: the codes of these errors. If the database has
            none, parts of their messages.
        engine: the end of CREATE TABLE.
        long_text: the type of a column for texts of several megabytes.
        limits: statements that keep a session from waiting long for a lock, and from holding locks
            if its client is silent for ``{seconds}``. A server may refuse some of them.
        local_limits: the same for one transaction, so that nothing stays in a pooled session. The
            most important one is first.
        ask_version, ask_read_only, ask_file: queries for the server's version and role, and for the
            file of a database without a server. The answer is in the last column.
        ask_level: queries for the transaction's level. The first one that the server knows counts.
        variables: the server's settings that decide whether it keeps its promises.
        ask_variable: the query for the variable ``{}``. The answer is in the last column.
        lock, unlock: take and release a lock that keeps other runs out of the database. The answer
            to ``lock`` is 0 or false if another session has it.
    """

    name: str
    title: str
    shell: str
    port: int
    driver: str
    levels: Mapping[str, tuple[str, ...]]
    package: str = ""
    cursor_connects: bool = False
    returns_count: bool = False
    one_host: bool = False
    default_level: str = SERIALIZABLE
    standby_levels: Mapping[str, str] = field(default_factory=dict)
    promises: Mapping[str, str] = field(default_factory=dict)
    upsert: str = "ON CONFLICT (k) DO UPDATE SET v = {}"
    insert_if_new: str = "INSERT INTO {} ON CONFLICT (k) DO NOTHING"
    read_locks: tuple[str, ...] = ()
    locks_leave_snapshot: tuple[str, ...] = ()
    keeps_undone_reads: bool = False
    speculates: bool = False
    slow_condition: str = ""
    indexes: tuple[str, ...] = ("({0})", "({0}, {1})")
    concat: str = "{} || ',' || ?"
    aborts: tuple[str, ...] = ()
    abort_words: tuple[str, ...] = ()
    doubt_words: tuple[str, ...] = ()
    read_only: tuple[str, ...] = ()
    level_refused: tuple[str, ...] = ()
    table_missing: tuple[str, ...] = ()
    table_exists: tuple[str, ...] = ()
    engine: str = ""
    long_text: str = "TEXT"
    limits: tuple[str, ...] = ()
    local_limits: tuple[str, ...] = ()
    ask_version: str = ASK_VERSION
    ask_read_only: str = ""
    checkpoint: str = "CHECKPOINT"
    ask_file: str = ""
    ask_level: tuple[str, ...] = ()
    lock: tuple[str, ...] = ()
    unlock: str = ""
    variables: tuple[str, ...] = ()
    ask_variable: str = "SHOW {}"

    def create(self, table: Table, *more: str) -> str:
        """The statement that creates a table. ``more`` are further columns."""
        columns = [f"k {table.key} PRIMARY KEY", f"v {table.value} NOT NULL"]
        if table.secondary:
            columns.append(f"k2 {table.key}")
        if table.is_wide:
            columns.append(_PADDING)
        if table.has_payload:
            columns.append(f"payload {self.long_text}")
        columns += more
        return f"CREATE TABLE {table.name} ({', '.join(columns)}){self.engine}"

    def promise(self, level: str) -> str:
        """What a level promises, according to the vendor."""
        return self.promises.get(level, level)

    def level_at(self, level: str, *, standby: bool) -> str:
        """The level that a server gets if the run asks for ``level``."""
        return self.standby_levels.get(level, level) if standby else level

    def begin(self, level: str) -> tuple[str, ...]:
        """The statements that begin a transaction at a level.

        Raises:
            UsageError: the database does not offer the level.
        """
        if level not in self.levels:
            same_driver = (it for it in DIALECTS.values() if it.driver == self.driver)
            schemes = " or ".join(f"{it.name}://" for it in same_driver if level in it.levels)
            hint = ""
            if schemes:
                hint = f", or begin the URL with {schemes} if the server is of that kind"
            raise UsageError(
                f"{self.title} has no isolation level {level}. "
                f"Pass --isolation {' or '.join(self.levels)}{hint}."
            )
        return self.levels[level]

    def is_abort(self, code: str, message: str) -> bool:
        """Whether an error in answer to COMMIT proves that the transaction did not commit.

        ``code`` is PostgreSQL's SQLSTATE, MySQL's error number, or the name of SQLite's error.
        """
        message = message.lower()
        if any(it in message for it in self.doubt_words):
            return False
        return code.startswith(self.aborts) or any(it in message for it in self.abort_words)


def level_name(level: str) -> str:
    """The name by which SQL databases know a level, such as ``READ COMMITTED``."""
    return (REPEATABLE_READ if level == SNAPSHOT_ISOLATION else level).replace("-", " ").upper()


_LOCK = int.from_bytes(b"harness")
_STANDARD = (READ_UNCOMMITTED, READ_COMMITTED, REPEATABLE_READ, SERIALIZABLE)

POSTGRESQL = Dialect(
    "postgresql",
    "PostgreSQL",
    "psql",
    5432,
    "psycopg",
    {it: (f"BEGIN ISOLATION LEVEL {level_name(it)}",) for it in (*_STANDARD, SNAPSHOT_ISOLATION)},
    standby_levels={SERIALIZABLE: REPEATABLE_READ},
    promises={REPEATABLE_READ: SNAPSHOT_ISOLATION},
    read_locks=("FOR UPDATE", "FOR SHARE"),
    keeps_undone_reads=True,
    slow_condition="{} = (SELECT ? FROM pg_sleep(0.02))",
    indexes=("({0})", "({0}, {1})", "USING hash ({0})"),
    aborts=("40001", "40P01", "23", "25P02", "25006"),
    read_only=("25006",),
    level_refused=("0A000",),
    table_missing=("42P01",),
    table_exists=("42P07", "42710", "23505"),
    local_limits=(
        "SET LOCAL lock_timeout = '500ms'",
        "SET LOCAL idle_in_transaction_session_timeout = '{seconds}s'",
        "SET LOCAL deadlock_timeout = '50ms'",
    ),
    ask_read_only="SHOW transaction_read_only",
    ask_level=("SHOW transaction_isolation",),
    # An open transaction keeps its session behind a pooler. At this level, it keeps no snapshot.
    lock=(
        "BEGIN ISOLATION LEVEL READ COMMITTED",
        "SET LOCAL idle_in_transaction_session_timeout = 0",
        f"SELECT pg_try_advisory_xact_lock({_LOCK})",
    ),
    unlock=ROLLBACK,
    variables=("synchronous_commit", "synchronous_standby_names", "fsync"),
)
COCKROACHDB = replace(
    POSTGRESQL,
    name="cockroachdb",
    title="CockroachDB",
    shell="cockroach sql",
    port=26257,
    keeps_undone_reads=False,
    standby_levels={},
    aborts=("40001",),
    doubt_words=("result is ambiguous",),
    variables=(),
)
YUGABYTEDB = replace(
    POSTGRESQL,
    name="yugabytedb",
    title="YugabyteDB",
    shell="ysqlsh",
    port=5433,
    keeps_undone_reads=False,
    standby_levels={},
    abort_words=("conflicts with", "try again", "restart read required"),
    doubt_words=("expired", "timed out"),
    ask_level=(
        "SELECT yb_get_effective_transaction_isolation_level()",
        "SHOW yb_effective_transaction_isolation_level",
        *POSTGRESQL.ask_level,
    ),
    variables=("yb_effective_transaction_isolation_level", "yb_read_from_followers"),
)
MYSQL = Dialect(
    "mysql",
    "MySQL",
    "mysql",
    3306,
    "pymysql",
    {
        it: (f"SET SESSION TRANSACTION ISOLATION LEVEL {level_name(it)}", "START TRANSACTION")
        for it in _STANDARD
    },
    one_host=True,
    upsert="ON DUPLICATE KEY UPDATE v = {}",
    insert_if_new="INSERT IGNORE INTO {}",
    read_locks=("FOR UPDATE", "LOCK IN SHARE MODE"),
    locks_leave_snapshot=(REPEATABLE_READ,),
    indexes=("({0})", "({0} DESC)"),
    concat="CONCAT({}, ',', ?)",
    # Group replication reports a conflict as 3101, or as 1180 with the engine's code of a deadlock.
    aborts=("1213", "1205", "1020", "3101"),
    abort_words=("has not yet prepared", "got error 149 - "),
    doubt_words=("not connected to primary", "rollback failed"),
    read_only=("1290", "1792", "1836"),
    level_refused=("1193", "3098"),
    table_missing=("1146",),
    table_exists=("1050",),
    engine=" ENGINE=InnoDB",
    long_text="LONGTEXT",
    limits=(
        "SET SESSION innodb_lock_wait_timeout = 1, lock_wait_timeout = {seconds}",
        "SET SESSION idle_transaction_timeout = {seconds}",
    ),
    ask_read_only="SELECT @@read_only",
    ask_level=("SHOW VARIABLES WHERE Variable_name IN ('transaction_isolation', 'tx_isolation')",),
    lock=("SELECT GET_LOCK(LEFT(CONCAT('harness.', DATABASE()), 64), 0)",),
    unlock="SELECT RELEASE_LOCK(LEFT(CONCAT('harness.', DATABASE()), 64))",
    variables=(
        "innodb_flush_log_at_trx_commit",
        "log_bin",
        "sync_binlog",
        "innodb_snapshot_isolation",
        "wsrep_on",
        "wsrep_sync_wait",
    ),
    ask_variable="SELECT @@{}",
)
MARIADB = replace(
    MYSQL,
    name="mariadb",
    title="MariaDB",
    shell="mariadb",
    levels={
        **MYSQL.levels,
        SNAPSHOT_ISOLATION: (
            "SET SESSION innodb_snapshot_isolation = ON",
            *MYSQL.levels[REPEATABLE_READ],
        ),
    },
)
TIDB = replace(
    MYSQL,
    name="tidb",
    title="TiDB",
    port=4000,
    levels={
        **{it: MYSQL.levels[it] for it in (READ_COMMITTED, REPEATABLE_READ)},
        # In a pessimistic transaction, a write sees rows that are newer than the snapshot.
        SNAPSHOT_ISOLATION: (MYSQL.levels[REPEATABLE_READ][0], "BEGIN OPTIMISTIC"),
    },
    default_level=SNAPSHOT_ISOLATION,
    promises={REPEATABLE_READ: READ_COMMITTED},
    locks_leave_snapshot=(REPEATABLE_READ, SNAPSHOT_ISOLATION),
    aborts=("1213", "1205", "9007"),
    variables=("tidb_txn_mode",),
)
SQLITE = Dialect(
    "sqlite",
    "SQLite",
    "sqlite3",
    0,
    "sqlite3",
    {SERIALIZABLE: (BEGIN,)},
    keeps_undone_reads=True,
    aborts=("SQLITE_BUSY", "SQLITE_LOCKED", "SQLITE_CONSTRAINT"),
    read_only=("SQLITE_READONLY",),
    table_missing=("no such table",),
    table_exists=("already",),
    ask_version="SELECT sqlite_version()",
    checkpoint="PRAGMA wal_checkpoint(TRUNCATE)",
    ask_file="PRAGMA database_list",
    variables=("journal_mode", "synchronous"),
    ask_variable="PRAGMA {}",
)
TURSO = replace(
    SQLITE,
    name="turso",
    title="Turso",
    shell="tursodb",
    driver="turso",
    package="pyturso",
    levels={**SQLITE.levels, SNAPSHOT_ISOLATION: ("BEGIN CONCURRENT",)},
    speculates=True,
    aborts=(),
    abort_words=("write-write conflict",),
    level_refused=("only supported when",),
    ask_version="SELECT turso_version()",
)
DUCKDB = Dialect(
    "duckdb",
    "DuckDB",
    "duckdb",
    0,
    "duckdb",
    {SNAPSHOT_ISOLATION: (BEGIN,)},
    package="duckdb",
    cursor_connects=True,
    returns_count=True,
    default_level=SNAPSHOT_ISOLATION,
    abort_words=("constraint violation", "write-write conflict"),
    table_missing=("does not exist",),
    table_exists=("already exists",),
    ask_version="SELECT ltrim(version(), 'v')",
)

DIALECTS: Mapping[str, Dialect] = {
    it.name: it
    for it in (POSTGRESQL, COCKROACHDB, YUGABYTEDB, MYSQL, MARIADB, TIDB, SQLITE, TURSO, DUCKDB)
}

DEFAULT = POSTGRESQL
"""The dialect of scripts if the database is unknown."""

_OTHER_SCHEMES = {
    "postgres": POSTGRESQL,
    "cockroach": COCKROACHDB,
    "yugabyte": YUGABYTEDB,
    "mysql2": MYSQL,
}


def dialect_of_library(modules: Sequence[str]) -> Dialect | None:
    """The dialect of a database without a server, from the modules of a connection's classes."""
    embedded = (it for it in DIALECTS.values() if not it.port)
    return next((it for it in embedded if any(it.name in name for name in modules)), None)


def dialect_of_version(version: str) -> Dialect | None:
    """The dialect of a server, from its answer to ``SELECT version()``. None if it is unknown."""
    marks = {
        "CockroachDB": COCKROACHDB,
        "-YB-": YUGABYTEDB,
        "PostgreSQL": POSTGRESQL,
        "MariaDB": MARIADB,
        "TiDB": TIDB,
    }
    for mark, dialect in marks.items():
        if mark in version:
            return dialect
    return MYSQL if version[:1].isdigit() else None  # MySQL answers without its name.


def dialect_of_url(url: str) -> Dialect:
    """The dialect that the scheme of a URL names. A driver, as in ``mysql+pymysql``, is ignored.

    Raises:
        UsageError: the scheme is unknown. The message omits the rest, which may have a password.
    """
    start = re.match(r"(?:jdbc:)?(\w+)(?:\+[\w.+-]*)?://", url)
    name = start[1].lower() if start else ""
    found = DIALECTS.get(name) or _OTHER_SCHEMES.get(name)
    if found is None:
        problem = f"The URL's scheme {name!r} is unknown" if name else "This is not a URL"
        raise UsageError(f"{problem}. Begin it with {', '.join(f'{it}://' for it in DIALECTS)}.")
    return found
